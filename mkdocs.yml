# The manual as a site: `mkdocs build`, or `mkdocs serve` to look at it.  doc/site/hooks.py adds the
# README as its first page.
site_name: Magpie
docs_dir: doc
strict: true
use_directory_urls: false # so that the pages also open as files
hooks: [doc/site/hooks.py]
theme:
  name: mkdocs
  highlightjs: false # it would load from another site
extra_css: [site/manual.css]
markdown_extensions:
  - toc: {permalink: true}

nav:
  - Start:
      - Overview: README.md
      - tutorial.md
      - why.md
  - Understand:
      - concepts.md
      - failures.md
      - performance.md
  - Deploy:
      - install.md
      - setup.md
      - sizing.md
      - containers.md
      - migrating.md
  - Connect:
      - clients.md
      - sessions.md
      - loki.md
  - Operate:
      - operations.md
      - monitoring.md
      - troubleshooting.md
      - storage.md
      - security.md
      - pools.md
      - regions.md
  - Reference:
      - settings.md
      - limits.md
      - findings.md
      - messages.md
      - statistics.md
      - commands.md
      - protocol.md
      - http.md
      - compatibility.md
      - magpiectl.md
      - magpie-bench.md
      - benchmarks.md
      - glossary.md
  - Develop:
      - dev/architecture.md
      - dev/releasing.md
      - dev/probes.md
