"""MkDocs hooks that let the pages in docs/ work both in the repository and as a static site."""

import logging
import os
import re
from pathlib import Path

from mkdocs.structure.files import File

log = logging.getLogger("mkdocs.hooks")

ROOT = Path(__file__).resolve().parents[3]
DOCS = ROOT / "docs"
# Repository files that the documentation links to are published under this directory of the site.
REPOSITORY = "repository"
# A relative Markdown link. Group 1 is the path, without the anchor.
LINK = re.compile(r"(?<=\]\()(?![a-z]+:)([^)#\s]+)(?=[)#])")
# The markers after a code block's language are for scripts/ci/examples.sh.
FENCE_MARKER = re.compile(r"^(```\w+) (?:stream|elsewhere)$", re.MULTILINE)


def site_path(source):
    """Returns the path of a repository file relative to the root of the site."""
    if source.is_relative_to(DOCS):
        return source.relative_to(DOCS).as_posix()
    return f"{REPOSITORY}/{source.relative_to(ROOT).as_posix()}"


def source_path(file):
    """Returns the repository file that a file of the site comes from."""
    if file.src_uri.startswith(REPOSITORY + "/"):
        return ROOT / file.src_uri.removeprefix(REPOSITORY + "/")
    return DOCS / file.src_uri


def link_target(source, link):
    """Resolves a link in the file source. A link to a directory refers to its README.md."""
    target = (source.parent / link).resolve()
    return target / "README.md" if target.is_dir() else target


def on_config(config):
    """Builds the navigation from the headings and link lists in docs/index.md."""
    config.nav = [{"Home": "index.md"}]
    for section in (DOCS / "index.md").read_text(encoding="utf-8").split("\n## ")[1:]:
        pages = re.findall(r"^- \[(.+)\]\((.+)\)$", section, re.MULTILINE)
        config.nav.append({section.splitlines()[0]: [{title: path} for title, path in pages]})


def on_files(files, config):
    """Adds README.md and every file outside docs/ that is reachable by links.

    MkDocs then validates the links and anchors in those files too.
    """
    pending = [source_path(file) for file in files.documentation_pages()] + [ROOT / "README.md"]
    seen = set()
    while pending:
        source = pending.pop()
        if source in seen or not source.is_file() or not source.is_relative_to(ROOT):
            continue  # MkDocs reports the links to missing files.
        seen.add(source)
        if not source.is_relative_to(DOCS):
            files.append(File.generated(config, site_path(source), abs_src_path=str(source)))
        if source.suffix == ".md":
            links = LINK.findall(source.read_text(encoding="utf-8"))
            pending += [link_target(source, link) for link in links]
    return files


def on_page_markdown(markdown, page, **_):
    """Rewrites repository-relative links to site-relative links and removes the fence markers."""
    source = source_path(page.file)

    def rewrite(match):
        target = link_target(source, match[1])
        if not target.is_relative_to(ROOT):
            log.warning("%s links to %s, which is outside the repository", source, match[1])
            return match[1]
        return os.path.relpath(site_path(target), os.path.dirname(page.file.src_uri) or ".")

    return FENCE_MARKER.sub(r"\1", LINK.sub(rewrite, markdown))
