# `make site` builds the site. hooks.py adds the documentation and the book to the pages in pages/.
# A draft takes half the time: SITE_SYSTEMS="or_set raft" SITE_COLOURS=false make site
site_name: bloomish
site_description: Write distributed programs as rules, and find out which rules need coordination
docs_dir: pages
site_dir: ../build/site
strict: true
use_directory_urls: false # so the pages open from a folder, too
hooks: [hooks.py]

# Without navigation.indexes: it would take the first system of a chapter for the chapter's page.
theme:
  name: material
  font: false # fonts would come from another host
  icon:
    logo: material/flower-outline
  features:
    - navigation.tabs
    - navigation.top
    - navigation.footer
    - search.highlight
    - content.code.copy
    - content.tabs.link
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: teal
      accent: teal
      toggle: { icon: material/weather-night, name: Switch to dark mode }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: teal
      accent: teal
      toggle: { icon: material/weather-sunny, name: Switch to light mode }

extra_css: [assets/site.css]
extra:
  generator: false
  systems: !ENV [SITE_SYSTEMS, ""] # the playground gets only these; by default all

plugins: [search]

markdown_extensions:
  - admonition
  - attr_list
  - md_in_html
  - tables
  - toc:
      permalink: true
  - pymdownx.highlight:
      use_pygments: !ENV [SITE_COLOURS, true]
  - pymdownx.superfences
  - pymdownx.tabbed:
      alternate_style: true

validation:
  nav:
    omitted_files: ignore # the listings of programs are reached by links
  links:
    not_found: warn
    anchors: warn
    unrecognized_links: warn
