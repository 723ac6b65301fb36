"""What `logd_client.sql` and `logd_client.aio.sql` share (decision 65)."""
