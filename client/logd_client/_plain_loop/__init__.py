"""What keeps commits behind the work of a program that reads without `run`.

loop                one consumer's part: who has which records, and their sends. Start here
callers             the threads and tasks that read, and what each sends between two reads
unowned             the sends of threads and tasks that have no records
transaction_inputs  the records that were read for transactions that are open or aborted
collected           what a `read_to_end` has returned, to put it back if the `with` block fails
"""
