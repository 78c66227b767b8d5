package node

import (
	"context"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/security/audit"
	"github.com/alluviumdb/alluvium/security/audit/sink"
	"github.com/alluviumdb/alluvium/security/auth"
)

// auditSinks returns the options for exporting the audit log to S3 and Kafka.
func (n *Node) auditSinks() sink.Options {
	return sink.Options{S3: n.s3Options(), Kafka: func(ctx context.Context, topic string, properties map[string]string) (sink.Producer, error) {
		return n.references().Producer(ctx, topic, properties)
	}}
}

// auditLogins records login attempts on a server's HTTP endpoints. Logins do not wait for the audit
// entry, because operators need these endpoints while the controllers are down.
func (n *Node) auditLogins(instance string, gate *auth.Gate, view *clusterview.View, ctl api.Controller) {
	r := audit.NewRecorder(audit.Config{Instance: instance, Policy: func() *audit.Policy { return view.State().Audit }, Propose: ctl.Propose, Logger: n.log})
	gate.Observe(func(a auth.Attempt) error { return r.Attempt(a, false) })
	r.Start()
	n.onClose(func(context.Context) { r.Close() })
}
