"""Certificates: the only package that reads or makes them. It knows no protocol.

pem           reads one file, and says what is wrong with it
certificates  a node's verified files, and contexts for `ssl`
store         the certificates in use, and their renewal
names         a certificate's hosts, and whether they are a node's
issuing       makes certificates; needs the extra `tls`
folder        the files of `logd tls init` and `issue`; needs the extra
probe         what a port serves, for `logd tls check`; needs the extra
"""
