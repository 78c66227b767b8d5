/** Decodes a hex-encoded record, with an optional \x prefix, as text. */
export function recordText(v: unknown): string {
  if (v === null || v === undefined) return "";
  const text = String(v);
  const hex = /^(?:\\x)?((?:[0-9a-f]{2})*)$/i.exec(text)?.[1];
  if (hex === undefined) return text;
  return new TextDecoder().decode(Uint8Array.from(hex.match(/../g) ?? [], (b) => parseInt(b, 16)));
}
