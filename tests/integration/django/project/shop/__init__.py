"""The application of docs/jobs/django.md. The test adds its `tasks`."""
