package node

import (
	"context"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/security/audit"
	"github.com/alluviumdb/alluvium/internal/security/audit/sink"
	"github.com/alluviumdb/alluvium/internal/security/auth"
)

// auditSinks say how this process reaches receivers of the audit trail.
func (n *Node) auditSinks() sink.Options {
	return sink.Options{S3: n.s3Options(), Kafka: func(ctx context.Context, topic string, properties map[string]string) (sink.Producer, error) {
		return n.references().Producer(ctx, topic, properties)
	}}
}

// auditLogins records who logs in to the pages of a server, or fails to. Nobody waits for that: they are looked
// at when the controllers are away.
func (n *Node) auditLogins(instance string, gate *auth.Gate, view *clusterview.View, ctl api.Controller) {
	r := audit.NewRecorder(audit.Config{Instance: instance, Policy: func() *audit.Policy { return view.State().Audit }, Propose: ctl.Propose, Logger: n.log})
	gate.Observe(func(a auth.Attempt) error { return r.Attempt(a, false) })
	r.Start()
	n.onClose(func(context.Context) { r.Close() })
}
