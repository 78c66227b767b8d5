package auditlog

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/security/audit"
	"github.com/alluviumdb/alluvium/security/audit/sink"
)

// The timeout for sending one page of audit entries to a receiver, and the backoff after a failure.
const (
	sendTimeout = 30 * time.Second
	sendBackoff = 2 * time.Second
)

// auditSenders holds the forwarding goroutines by receiver name.
type auditSenders map[string]*auditSender

type auditSender struct {
	address string
	stop    func() // cancels the goroutine and waits for it
}

func (ss auditSenders) stop() {
	for _, s := range ss {
		s.stop()
	}
}

// Receivers returns the addresses of the external systems that the audit log is forwarded to, keyed
// by name.
func Receivers(st *state.State) map[string]string {
	out := map[string]string{}
	for key, address := range st.Settings() {
		if name, ok := strings.CutPrefix(key, audit.SendPrefix); ok {
			out[name] = address
		}
	}
	return out
}

// reconcileSenders starts and stops forwarding goroutines, so that there is one for each audit log
// receiver in the cluster settings.
func (mgr *Manager) reconcileSenders(ctx context.Context, senders auditSenders) {
	st := mgr.Cluster.State()
	wanted := Receivers(st)
	for name, s := range senders {
		if wanted[name] != s.address {
			s.stop()
			delete(senders, name)
			mgr.recordError(ReceiverComponent(name), nil)
		}
	}
	for name := range st.AuditLog().Head().GetSent() {
		if wanted[name] == "" {
			// Delete the stored position of a receiver that is no longer configured. A failure is
			// retried on the next pass.
			_ = mgr.proposeProgress(ctx, &pb.MaintainAudit{Receiver: name})
		}
	}
	for name, address := range wanted {
		if senders[name] != nil {
			continue
		}
		own, cancel := context.WithCancel(ctx)
		var sending sync.WaitGroup
		senders[name] = &auditSender{address, func() { cancel(); sending.Wait() }}
		safego.Supervise(own, &sending, func(ctx context.Context) { mgr.runSender(ctx, name, address) })
	}
}

// runSender forwards the audit log to one receiver until ctx is done. Its position is stored in
// the cluster state, so delivery is at least once across leader changes.
func (mgr *Manager) runSender(ctx context.Context, name, address string) {
	for {
		err := mgr.sendTo(ctx, name, address)
		if ctx.Err() != nil {
			return
		}
		mgr.recordError(ReceiverComponent(name), err)
		mgr.Cluster.Sleep(ctx, sendBackoff)
	}
}

// sendTo forwards entries to a receiver until an error occurs.
func (mgr *Manager) sendTo(ctx context.Context, name, address string) error {
	target, err := sink.Parse(address)
	if err != nil {
		return fmt.Errorf("the destination address %w", err)
	}
	to, err := target.Open(ctx, mgr.Cluster.State().ClusterID, mgr.AuditSinks)
	if err != nil {
		return err
	}
	defer to.Close()
	for {
		goal := mgr.Cluster.State().AuditLog().Head().GetLast()
		for mgr.Cluster.State().AuditLog().Head().GetSent()[name] < goal {
			if err := mgr.sendPage(ctx, name, to); err != nil {
				return err
			}
			mgr.recordError(ReceiverComponent(name), nil)
		}
		if !mgr.Cluster.Sleep(ctx, target.Pause()) {
			return ctx.Err()
		}
	}
}

func (mgr *Manager) sendPage(ctx context.Context, name string, to sink.Sink) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	first, lines, err := mgr.ReadLines(ctx, mgr.Cluster.State().AuditLog().Head().GetSent()[name]+1)
	if err != nil {
		return err
	}
	if len(lines) == 0 {
		return fmt.Errorf("audit log entries expired before they could be sent")
	}
	if err := to.Send(ctx, first, lines); err != nil {
		return err
	}
	return mgr.proposeProgress(ctx, &pb.MaintainAudit{Receiver: name, Sent: first + uint64(len(lines)) - 1})
}
