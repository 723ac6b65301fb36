"""Background jobs: logd beside Celery, arq and dramatiq."""
