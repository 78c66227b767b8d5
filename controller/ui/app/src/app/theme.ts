// The theme follows the system setting until the user chooses one.
const storageKey = "alluvium.theme";

export type Theme = "light" | "dark";

export function isDark(): boolean {
  const chosen = document.documentElement.dataset["theme"];
  return chosen ? chosen === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
}

export function applyTheme() {
  const chosen = localStorage.getItem(storageKey);
  if (chosen === "light" || chosen === "dark") document.documentElement.dataset["theme"] = chosen;
}

export function chooseTheme(t: Theme) {
  localStorage.setItem(storageKey, t);
  applyTheme();
  dispatchEvent(new Event("alluvium:theme"));
}
