"""The APIs of transactions. V2 is the protocol of KIP-890, and V1 the one before.

producer  InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, EndTxn, TxnOffsetCommit
admin     ListTransactions, DescribeTransactions, DescribeProducers
codes     the error codes of these APIs and of a transactional Produce, by version
"""
