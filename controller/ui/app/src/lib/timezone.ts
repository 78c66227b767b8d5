// The time zone in which query results and dashboards show timestamptz values: UTC or the browser's.
import { useEffect, useState } from "preact/hooks";

const storageKey = "alluvium.localTime";
const changeEvent = "alluvium:timezone";

export const browserZone = Intl.DateTimeFormat().resolvedOptions().timeZone;

let localTime = false;
try {
  localTime = localStorage.getItem(storageKey) === "true";
} catch {
  // An embedded dashboard may have no access to storage.
}

export function chooseLocalTime(on: boolean) {
  localTime = on;
  dispatchEvent(new Event(changeEvent));
  try {
    localStorage.setItem(storageKey, String(on));
  } catch {
    // The choice lasts until the page is reloaded.
  }
}

/** Reports whether the viewer chose the browser's time zone, and re-renders when that changes. */
export function useLocalTime(): boolean {
  const [on, set] = useState(localTime);
  useEffect(() => {
    const update = () => set(localTime);
    update();
    addEventListener(changeEvent, update);
    return () => removeEventListener(changeEvent, update);
  }, []);
  return on;
}

/** Returns the browser's UTC offset in seconds at a time in epoch seconds. */
export function localOffset(seconds: number): number {
  return -60 * Math.round(new Date(seconds * 1000).getTimezoneOffset());
}

/** Formats a UTC offset in seconds, as in "+09:00". */
export function formatOffset(offset: number): string {
  return (offset < 0 ? "-" : "+") + new Date(Math.abs(offset) * 1000).toISOString().slice(11, 16);
}

/** Formats an RFC 3339 timestamp in UTC or local time. It keeps all fractional digits. */
export function formatTimestamp(text: string, local: boolean): string {
  const parts = local && /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d+)?Z$/.exec(text);
  if (!parts) return text.replace("T", " ").replace(/Z$/, " UTC");
  const seconds = Date.parse(`${parts[1]}Z`) / 1000;
  const offset = localOffset(seconds);
  return `${new Date((seconds + offset) * 1000).toISOString().replace("T", " ").replace(".000Z", parts[2] ?? "")} ${formatOffset(offset)}`;
}
