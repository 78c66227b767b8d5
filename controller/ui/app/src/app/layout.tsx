// The layout shared by all pages.
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { useCall } from "../lib/data";
import { docsUrl } from "../lib/docs";
import { url, useLocation } from "../lib/router";
import { Dialogs } from "../ui/dialog";
import { Icon } from "../ui/icon";
import logo from "../ui/logo.svg";
import { Toasts } from "../ui/toast";
import { logout } from "./login";
import { openPalette } from "./palette";
import { menu } from "./routes";
import { chooseTheme, isDark } from "./theme";

export function Layout(p: { children: ComponentChildren }) {
  const currentLocation = useLocation();
  const [open, setOpen] = useState(false);
  useEffect(() => setOpen(false), [currentLocation.parts.join("/")]);
  return (
    <div class={open ? "layout open" : "layout"}>
      <a class="skip" href="#main">Skip to main content</a>
      <header class="bar">
        <button type="button" class="plain" aria-label="Menu" aria-expanded={open} onClick={() => setOpen(!open)}>
          <Icon name={open ? "close" : "menu"} />
        </button>
        <Brand />
        <button type="button" class="plain" aria-label="Search" onClick={openPalette}>
          <Icon name="search" />
        </button>
      </header>
      <aside class="side">
        <Brand />
        <button type="button" class="find" onClick={openPalette}>
          <Icon name="search" /> Go to… <kbd>Ctrl K</kbd>
        </button>
        <nav aria-label="Pages">
          {menu.map((m) => (
            <a key={m.path} href={m.path ? url(...m.path.split("/")) : url()} aria-current={isAt(currentLocation.parts, m.path) ? "page" : undefined}>
              <Icon name={m.icon} />
              {m.text}
            </a>
          ))}
          <a href={docsUrl("index")} target="_blank" rel="noreferrer">
            <Icon name="docs" />
            Documentation
          </a>
        </nav>
        <Footer />
      </aside>
      <main id="main" tabIndex={-1}>
        {p.children}
      </main>
      <Dialogs />
      <Toasts />
    </div>
  );
}

/** Reports whether a page belongs to a menu entry. */
export function isAt(parts: string[], path: string): boolean {
  const own = path.split("/").filter(Boolean);
  return own.length === 0 ? parts.length === 0 : own.every((w, i) => parts[i] === w);
}

function Brand() {
  return (
    <a class="brand" href={url()}>
      <img src={logo} alt="" width="22" height="22" /> Alluvium
    </a>
  );
}

function Footer() {
  const session = useCall("GET /v1/session", {});
  const [dark, setDark] = useState(isDark);
  const user = session.data;
  return (
    <div class="foot">
      <span class="who" title={user?.admin ? "Administrator" : "Access is determined by your roles"}>
        <Icon name="users" /> {user?.user ?? ""}
      </span>
      <button type="button" class="plain" aria-label={dark ? "Light theme" : "Dark theme"} title={dark ? "Light theme" : "Dark theme"}
        onClick={() => {
          chooseTheme(dark ? "light" : "dark");
          setDark(!dark);
        }}>
        <Icon name={dark ? "light" : "dark"} />
      </button>
      {user?.password && (
        <button type="button" class="plain" aria-label="Log out" title="Log out" onClick={() => void logout()}>
          <Icon name="logout" />
        </button>
      )}
    </div>
  );
}
