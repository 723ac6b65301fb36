"""The generated pages of docs/reference; `make reference` writes them.

source    finds definitions and their comments in the source text; `definitions` takes them apart
markdown  what the pages share: tables, anchors, and docstrings as Markdown
python    the pages of the Python interface
commands  the page of the command line
errors    the page of exceptions, error codes and exit codes
"""
