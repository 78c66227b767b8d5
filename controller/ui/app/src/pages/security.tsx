import type { ComponentType } from "preact";
import type { PageProps } from "../app/routes";
import { url } from "../lib/router";
import { ErrorAlert } from "../ui/error";
import { Page, Tabs } from "../ui/page";
import { AuditLog } from "./audit";
import { Keys } from "./cluster/keys";
import { Policies } from "./cluster/policies";
import { Roles } from "./cluster/roles";
import { SigningKeys } from "./cluster/signingkeys";
import { Users } from "./cluster/users";

const tabs: Record<string, { text: string; docs: string; view: ComponentType }> = {
  users: { text: "Users", docs: "security/authentication", view: Users },
  roles: { text: "Roles", docs: "security/authorization", view: Roles },
  policies: { text: "Policies", docs: "security/authorization", view: Policies },
  tokens: { text: "Tokens", docs: "security/application-tokens", view: SigningKeys },
  keys: { text: "Encryption keys", docs: "security/encryption-at-rest", view: Keys },
  audit: { text: "Audit log", docs: "security/audit-log", view: AuditLog },
};

export default function SecurityPage(p: PageProps) {
  const tab = p.at["tab"] ?? "users";
  const View = tabs[tab]?.view;
  return (
    <Page title="Security" docs={tabs[tab]?.docs}>
      <Tabs label="Security" at={tab} tabs={Object.entries(tabs).map(([id, t]) => ({ id, text: t.text, href: url("security", id) }))} />
      {View ? <View key={tab} /> : <ErrorAlert error={`Page “${tab}” not found.`} />}
    </Page>
  );
}
