"""Jobs of logd and of the job libraries, sent and run at the same time."""
