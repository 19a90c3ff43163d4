# scripts/docs builds the manual with this file.
site_name: Cairn
site_dir: build/site
use_directory_urls: false  # so that links also work without a web server
theme:
  name: readthedocs
  highlightjs: false  # it would be loaded from a CDN
hooks: [scripts/docs_hooks.py]
