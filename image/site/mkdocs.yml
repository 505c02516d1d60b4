# The manual as a website, for `make docs`. hooks.py adds the README and the navigation.
site_name: Keelson
docs_dir: ../../docs
use_directory_urls: false
strict: true
hooks: [hooks.py]
theme:
  name: material
  font: false # it would be loaded from another host
extra_css: [site.css]
markdown_extensions:
  - pymdownx.superfences
  - sane_lists
  - toc: {permalink: true}
