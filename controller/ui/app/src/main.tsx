import { Component, type ComponentType, render } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Layout } from "./app/layout";
import { watchSessions } from "./app/login";
import { listenForPalette } from "./app/palette";
import { match, type PageProps, type Route } from "./app/routes";
import { applyTheme } from "./app/theme";
import { listen, parseLocation, url, useLocation } from "./lib/router";
import { ErrorAlert } from "./ui/error";
import { Empty, Loading, Page } from "./ui/page";
import "./ui/style.css";

const loaded = new Map<Route, ComponentType<PageProps>>();

/** Renders the page for the current URL. */
function CurrentPage() {
  const { parts, query } = useLocation();
  const found = match(parts);
  const [, redraw] = useState(0);
  const [error, setError] = useState<Error>();
  const route = found?.route;
  useEffect(() => {
    if (!route || loaded.has(route)) return;
    route.load().then(
      (m) => {
        loaded.set(route, m.default);
        setError(undefined);
        redraw((n) => n + 1);
      },
      () => setError(new Error("Could not load this page. The controller may have been upgraded; reload the page.")),
    );
  }, [route]);
  if (!found) {
    return (
      <Page title="Page not found">
        <Empty title={`${location.pathname} does not exist`}>
          <a href={url()}>Go to Overview</a>
        </Empty>
      </Page>
    );
  }
  const View = loaded.get(found.route);
  if (!View) return error ? <ErrorAlert error={error} retry={() => location.reload()} /> : <Loading />;
  return (
    <Boundary key={parts.slice(0, 2).join("/")}>
      <View at={found.at} query={query} />
    </Boundary>
  );
}

/** An error boundary that confines a rendering failure to one page. */
class Boundary extends Component {
  state: { error?: Error } = {};
  static getDerivedStateFromError(error: Error) {
    return { error };
  }
  render() {
    const { error } = this.state;
    if (error) return <ErrorAlert error={error} what="This page failed to render." retry={() => this.setState({ error: undefined })} />;
    return this.props.children;
  }
}

// Preload the first page while the layout renders. CurrentPage loads it again and reports
// any error.
match(parseLocation(location).parts)?.route.load().catch(() => {});
applyTheme();
listen();
const app = document.getElementById("app")!;
if (location.pathname.startsWith(url("shared"))) {
  // Other sites may embed shared dashboards, so render them without the console's navigation.
  render(<main class="alone"><CurrentPage /></main>, app);
} else {
  listenForPalette();
  watchSessions();
  render(
    <Layout>
      <CurrentPage />
    </Layout>,
    app,
  );
}
