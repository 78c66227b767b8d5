# Configuration for scripts/build/docs.sh. The navigation comes from docs/index.md; see hooks.py.
site_name: Alluvium
docs_dir: ../../../docs
site_dir: ../../../dist/docs
hooks: [hooks.py]

# Any warning fails the build.
strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
not_in_nav: |
  /repository/
  /reference/*/
  /nightly*.md

theme:
  name: material
  font: false # Do not load fonts from another host.
  features: [content.code.copy, navigation.footer, search.highlight]

markdown_extensions:
  - md_in_html
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      # Generate the same anchors as GitHub, so that links work in both places.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
