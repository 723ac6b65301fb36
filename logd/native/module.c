/* The extension as Python sees it. _compiled.pyi says what each function does. */

#include "tails.h"

attribute_names names;
imported_names imported;

static PyMethodDef functions[] = {
    {"read_kafka_produce", native_read_kafka_produce, METH_O, NULL},
    {"verify_chain", native_verify_chain, METH_VARARGS, NULL},
    {"pass_visible", native_pass_visible, METH_VARARGS, NULL},
    {"ledger_lines", native_ledger_lines, METH_O, NULL},
    {"produced_header", native_produced_header, METH_O, NULL},
    {"stamp_run", native_stamp_run, METH_VARARGS, NULL},
    {"verify_run", native_verify_run, METH_VARARGS, NULL},
    {"count_run", native_count_run, METH_VARARGS, NULL},
    {"receive", native_receive, METH_VARARGS, NULL},
    {"receive_into", native_receive_into, METH_VARARGS, NULL},
    {"send", native_send, METH_VARARGS, NULL},
    {"remove_wide", native_remove_wide, METH_VARARGS, NULL},
    {"write_slot", native_write_slot, METH_NOARGS, NULL},
    {"fill_slot", native_fill_slot, METH_VARARGS, NULL},
    {"serve_slot", native_serve_slot, METH_VARARGS, NULL},
    {"empty_slot", native_empty_slot, METH_O, NULL},
    {0},
};

static struct PyModuleDef definition = {
    PyModuleDef_HEAD_INIT,
    .m_name = "logd.native._compiled",
    .m_doc = "The node's compiled path; see docs/internals/write-path.md.",
    .m_size = -1,
    .m_methods = functions,
};

static PyObject *attribute(const char *module_name, const char *name)
{
    PyObject *module = PyErr_Occurred() ? NULL : PyImport_ImportModule(module_name);
    PyObject *found = module == NULL ? NULL : PyObject_GetAttrString(module, name);
    Py_XDECREF(module);
    return found;
}

static int import_names(void)
{
    imported.batch_header = attribute("logd_wire.batch", "BatchHeader");
    imported.crc32c = attribute("logd_wire.checksum", "crc32c");
    imported.urandom = attribute("os", "urandom");
    imported.batch_bytes_max = number_of(attribute("logd_wire.limits", "BATCH_BYTES_MAX"));
    imported.records_max = number_of(attribute("logd_wire.limits", "BATCH_RECORDS_MAX"));
    return PyErr_Occurred() ? -1 : 0;
}

static int add_type_of(PyObject *module, PyType_Spec *spec)
{
    PyObject *type = PyType_FromSpec(spec);
    const int result = type == NULL ? -1 : PyModule_AddType(module, (PyTypeObject *)type);
    Py_XDECREF(type);
    return result;
}

PyMODINIT_FUNC PyInit__compiled(void)
{
#define INTERN(name) \
    if ((names.name = PyUnicode_InternFromString(#name)) == NULL) \
        return NULL;
    EACH_NAME(INTERN)
    if (import_names() < 0)
        return NULL;
    PyTypeObject *const types[] = {&hub_type,    &inlet_type,  &run_type,     &tail_type,
                                   &tails_type,  &cursor_type, &tail_reader_type,
                                   &shipper_type, &receiver_type, &segment_counters_type,
                                   &log_counters_type, &partition_counters_type,
                                   &budget_counters_type};
    PyObject *module = PyModule_Create(&definition);
    for (size_t i = 0; module != NULL && i < Py_ARRAY_LENGTH(types); i++)
        if (PyModule_AddType(module, types[i]) < 0)
            Py_CLEAR(module);
    if (module != NULL
        && (add_type_of(module, &key_map_spec) < 0
            || add_type_of(module, &producer_table_spec) < 0))
        Py_CLEAR(module);
    if (module != NULL && PyModule_AddIntConstant(module, "INTERFACE", 9) < 0)
        Py_CLEAR(module);
    return module;
}
