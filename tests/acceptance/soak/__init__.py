"""The cluster, the clients and the measurements of test_soak.py."""
