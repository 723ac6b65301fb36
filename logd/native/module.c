/* The extension as Python sees it. _compiled.pyi says what each function does. */

#include "tails.h"

/* The codec's own, because a call of another extension would cost more than a small batch. */
#include "checksum.c"

attribute_names names;
const speed_producer_functions *producers;

static PyMethodDef functions[] = {
    {"read_kafka_produce", native_read_kafka_produce, METH_O, NULL},
    {0},
};

static struct PyModuleDef definition = {
    PyModuleDef_HEAD_INIT,
    .m_name = "logd.native._compiled",
    .m_doc = "The node's compiled path; see docs/internals/write-path.md.",
    .m_size = -1,
    .m_methods = functions,
};

PyMODINIT_FUNC PyInit__compiled(void)
{
#define INTERN(name) \
    if ((names.name = PyUnicode_InternFromString(#name)) == NULL) \
        return NULL;
    EACH_NAME(INTERN)
    if ((producers = PyCapsule_Import(SPEED_PRODUCER_FUNCTIONS, 0)) == NULL)
        return NULL;
    PyTypeObject *const types[] = {&hub_type,    &inlet_type,  &run_type,     &tail_type,
                                   &tails_type,  &cursor_type, &tail_reader_type,
                                   &shipper_type, &receiver_type};
    PyObject *module = PyModule_Create(&definition);
    for (size_t i = 0; module != NULL && i < Py_ARRAY_LENGTH(types); i++)
        if (PyModule_AddType(module, types[i]) < 0)
            Py_CLEAR(module);
    if (module != NULL && PyModule_AddIntConstant(module, "INTERFACE", 3) < 0)
        Py_CLEAR(module);
    return module;
}
