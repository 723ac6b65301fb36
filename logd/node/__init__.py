"""The service layer that every protocol edge calls. Start with `broker`."""
