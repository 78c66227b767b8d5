// Sorting, filtering and virtual scrolling for table rows.

export type Scalar = string | number | boolean | null | undefined;

export interface Order {
  column: string;
  down: boolean;
}

/** Parses a sort order: "rows" is ascending and "-rows" is descending. */
export function orderOf(text: string | undefined): Order | undefined {
  if (!text) return undefined;
  return text.startsWith("-") ? { column: text.slice(1), down: true } : { column: text, down: false };
}

const collator = new Intl.Collator("en", { numeric: true, sensitivity: "base" });

/** Sorts by a value; rows without one come last in either direction. */
export function sorted<T>(rows: T[], value: (row: T) => Scalar, down: boolean): T[] {
  const keyed = rows.map((row, i) => {
    const v = value(row) ?? null;
    // Decimals and large integers arrive as strings, and must still be ordered as numbers.
    return { row, i, v, n: typeof v === "number" || (typeof v === "string" && /^-?\d+(\.\d+)?$/.test(v)) ? Number(v) : NaN };
  });
  const sign = down ? -1 : 1;
  keyed.sort((a, b) => {
    if (a.v === null || b.v === null) return (a.v === null ? 1 : 0) - (b.v === null ? 1 : 0) || a.i - b.i;
    const c = a.n - b.n || collator.compare(String(a.v), String(b.v));
    return sign * c || a.i - b.i;
  });
  return keyed.map((k) => k.row);
}

/** Returns the rows that contain every search word. */
export function filtered<T>(rows: T[], values: ((row: T) => Scalar)[], text: string): T[] {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  if (words.length === 0) return rows;
  return rows.filter((row) => {
    const all = values.map((v) => v(row) ?? "").join("\n").toLowerCase();
    return words.every((w) => all.includes(w));
  });
}

/** Returns the range of rows to render: the visible rows plus a margin. */
export function windowOf(count: number, scrolled: number, height: number, row: number): { first: number; last: number } {
  const overscan = 12;
  const first = Math.max(0, Math.floor(scrolled / row) - overscan);
  return { first: Math.min(first, count), last: Math.min(count, Math.ceil((scrolled + height) / row) + overscan) };
}

/**
 * Estimates column widths in characters from headers and sampled rows, so that they stay fixed
 * while scrolling.
 */
export function widths<T>(rows: T[], columns: { head: string; width?: number | undefined; value: (row: T) => Scalar }[]): number[] {
  const step = Math.max(1, Math.floor(rows.length / 200));
  return columns.map((c) => {
    if (c.width) return c.width;
    let maxLength = c.head.length + 3;
    for (let i = 0; i < rows.length; i += step) maxLength = Math.max(maxLength, String(c.value(rows[i]!) ?? "").length + 2);
    return Math.min(maxLength, 48);
  });
}
