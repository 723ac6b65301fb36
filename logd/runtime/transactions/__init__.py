"""What joins the transactions' machine to its log, `__transaction_state`, and to the partitions."""
