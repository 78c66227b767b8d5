import type { EventInfo } from "../api/schema";
import { useCall } from "../lib/data";
import { ago, millis } from "../lib/format";
import { url } from "../lib/router";
import { Icon, type IconName } from "../ui/icon";
import { Card, Empty } from "../ui/page";

const icons: Record<string, IconName> = { table: "tables", job: "jobs", load: "plus", loss: "warning", instance: "cluster" };

function hrefOf(e: EventInfo): string {
  if (e.kind === "job") return url("cluster", "jobs");
  return e.kind === "instance" ? url("cluster", "instances", e.subject) : url("tables", e.subject);
}

/** Lists cluster events and their initiators. */
export function Events(p: { table?: string; limit: number }) {
  const resource = useCall("GET /v1/events", { table: p.table, limit: p.limit }, 10000);
  return (
    <Card title="Events" resource={resource}>
      {resource.data?.events.length === 0 && <Empty title="No events yet" />}
      <ul class="list">
        {(resource.data?.events ?? []).map((e, i) => (
          <li key={i}>
            <span class={e.failed ? "bad" : "muted"}>
              <Icon name={icons[e.kind] ?? "info"} />
            </span>
            <span class="what">
              {!p.table && e.kind !== "job" && <><a href={hrefOf(e)}>{e.subject}</a> </>}
              {e.text}
              {e.user && <span class="muted"> by {e.user}</span>}
            </span>
            <time title={millis(e.timeMillis)}>{ago(e.timeMillis)}</time>
          </li>
        ))}
      </ul>
    </Card>
  );
}
