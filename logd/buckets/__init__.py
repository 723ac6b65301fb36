"""S3 buckets, for backups and for tiered storage.

bucket     the requests; only this module needs the extra "s3"
locations  the URL of a bucket and the `AWS_*` variables
errors     what a server's errors mean
objects    what a listing and a read return
threads    blocking calls that do not delay the exit
"""
