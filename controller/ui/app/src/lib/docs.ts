const base = "https://github.com/alluviumdb/alluvium/blob/main/docs/";

/** Returns the URL of a documentation page, given its path below docs/ without the extension. */
export function docsUrl(page: string): string {
  return `${base}${page}.md`;
}
