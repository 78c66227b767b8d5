// Icons, drawn on a 20 by 20 grid.
const paths = {
  overview: "M3 3h6v7H3zM11 3h6v4h-6zM11 9h6v8h-6zM3 12h6v5H3z",
  query: "M3 5l4 5-4 5M9 15h8",
  dashboard: "M3 17V9M8 17V3M13 17v-6M18 17V6",
  endpoint: "M6 6l-4 4 4 4M14 6l4 4-4 4M11.5 4l-3 12",
  tables: "M3 4h14v12H3zM3 8h14M3 12h14M8 8v8",
  cluster: "M3 3h14v5H3zM3 12h14v5H3zM6 5.5h.01M6 14.5h.01",
  jobs: "M3 5l1.5 1.5L7 4M3 11l1.5 1.5L7 10M10 5h7M10 11h7M10 16h7M4 16h2",
  activity: "M2 10h4l2-6 4 12 2-6h4",
  scale: "M3 17L17 3M11 3h6v6M3 11v6h6",
  users: "M10 10a3.5 3.5 0 100-7 3.5 3.5 0 000 7zM3 17c1-4 4-5 7-5s6 1 7 5",
  search: "M9 15A6 6 0 109 3a6 6 0 000 12zM13.5 13.5L18 18",
  light: "M10 13.5a3.5 3.5 0 100-7 3.5 3.5 0 000 7zM10 1v2M10 17v2M1 10h2M17 10h2M3.6 3.6L5 5M15 15l1.4 1.4M3.6 16.4L5 15M15 5l1.4-1.4",
  dark: "M16.5 12.5A7 7 0 017.5 3.5a7 7 0 109 9z",
  menu: "M3 5h14M3 10h14M3 15h14",
  close: "M5 5l10 10M15 5L5 15",
  refresh: "M16.5 10a6.5 6.5 0 11-2-4.7M16.5 2.5v4h-4",
  warning: "M10 3L1.8 17h16.4zM10 8v4M10 14.5v.01",
  good: "M10 18a8 8 0 100-16 8 8 0 000 16zM6.5 10l2.5 2.5L13.5 8",
  plus: "M10 4v12M4 10h12",
  logout: "M8 3H3v14h5M13 6l4 4-4 4M17 10H7",
  up: "M5 12l5-5 5 5",
  down: "M5 8l5 5 5-5",
  next: "M8 5l5 5-5 5",
  security: "M10 2l6.5 2.5v5c0 4-2.7 7-6.5 8.5-3.8-1.5-6.5-4.5-6.5-8.5v-5z",
  docs: "M10 5.5C8.5 4.3 6 3.8 3 4v11c3-.2 5.5.3 7 1.5 1.5-1.2 4-1.7 7-1.5V4c-3-.2-5.5.3-7 1.5zv11",
  info: "M10 18a8 8 0 100-16 8 8 0 000 16zM10 9v5M10 6v.01",
} as const;

export type IconName = keyof typeof paths;

export function Icon(p: { name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 20 20" aria-hidden="true" focusable="false">
      <path d={paths[p.name]} />
    </svg>
  );
}
