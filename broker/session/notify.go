package session

import (
	"maps"
	"slices"
	"strings"
	"sync"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/shrink"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Notification is a message sent by NOTIFY.
type Notification struct {
	PID              int32 // process ID of the sending session
	Channel, Payload string
}

const (
	maxChannelBytes = 63
	maxPayloadBytes = 7999
	// maxUnreadBytes bounds the queued notifications of one client, so that other users cannot
	// exhaust its session's budget. Further ones are dropped, and the client is warned.
	maxUnreadBytes = 8 << 20
	// unchargedInboxBytes lets a client that keeps up receive notifications even while the pool is exhausted.
	unchargedInboxBytes = 16 << 10
)

// inboxCharge returns the memory that is reserved for a list of notifications of the given size.
func inboxCharge(bytes int64) int64 { return max(bytes-unchargedInboxBytes, 0) }

// bytes estimates the memory of a queued notification.
func (n Notification) bytes() int64 { return int64(64 + len(n.Channel) + len(n.Payload)) }

// notifier delivers notifications among the sessions of one broker.
type notifier struct {
	mu        sync.Mutex // guards the fields below
	channels  map[string]*listenerSet
	deletions shrink.Deletions
}

// listenerSet holds the sessions that listen to one channel.
type listenerSet struct {
	sessions  map[*Session]struct{}
	deletions shrink.Deletions
}

// inbox queues the notifications of one session.
type inbox struct {
	mu    sync.Mutex // guards the fields below
	list  []Notification
	bytes int64 // size of list, whose inboxCharge is reserved in memory
	// sending is the size of the list that Notifications has returned last. It stays reserved until the
	// next call, because a client that does not read keeps that list in memory.
	sending int64
	memory  *resource.Account
	closed  bool
	lost    int
	wake    func()
}

// pendingNotifications are the NOTIFY, LISTEN and UNLISTEN statements that take effect at commit.
type pendingNotifications struct {
	notes  []Notification
	queued map[Notification]bool // the members of notes
	// on lists the pending LISTEN and UNLISTEN statements. The channel "" means all channels.
	on []listenChange
	// notificationBytes is the memory of all entries that the transaction has added to both lists.
	notificationBytes int64
}

type listenChange struct {
	channel string
	listen  bool
}

func (n *notifier) listen(s *Session, c listenChange) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.channels == nil {
		n.channels = map[string]*listenerSet{}
	}
	names := []string{c.channel}
	if c.channel == "" {
		names = slices.Collect(maps.Keys(s.channels))
	}
	for _, name := range names {
		if c.listen {
			s.channels[name] = struct{}{}
		}
		switch set := n.channels[name]; {
		case c.listen && set == nil:
			n.channels[name] = &listenerSet{sessions: map[*Session]struct{}{s: {}}}
		case c.listen:
			set.sessions[s] = struct{}{}
		case set != nil:
			shrink.Delete(&s.channels, name, &s.channelDeletions)
			if shrink.Delete(&set.sessions, s, &set.deletions); len(set.sessions) == 0 {
				shrink.Delete(&n.channels, name, &n.deletions)
			}
		}
	}
}

// listeners returns the sessions that listen to a channel.
func (n *notifier) listeners(channel string) []*Session {
	n.mu.Lock()
	defer n.mu.Unlock()
	if set := n.channels[channel]; set != nil {
		return slices.Collect(maps.Keys(set.sessions))
	}
	return nil
}

// delivery is the state of one listener during a call of send.
type delivery struct {
	inbox *inbox
	lost  int // once this is positive, send no longer tries the inbox
}

// send queues notes, in order, for their listeners. It never waits for memory, because the sender has already committed.
// A listener that loses a notification also loses the later ones, so the free memory bounds the work under locks.
func (n *notifier) send(notes []Notification) {
	bySession, byChannel := map[*Session]*delivery{}, map[string][]*delivery{}
	for len(notes) > 0 {
		channel, run := notes[0].Channel, 1
		for run < len(notes) && notes[run].Channel == channel {
			run++
		}
		if _, known := byChannel[channel]; !known {
			byChannel[channel] = nil
			for _, s := range n.listeners(channel) {
				if bySession[s] == nil {
					bySession[s] = &delivery{inbox: &s.inbox}
				}
				byChannel[channel] = append(byChannel[channel], bySession[s])
			}
		}
		for _, d := range byChannel[channel] {
			if d.lost > 0 {
				d.lost += run
			} else {
				d.lost = run - d.inbox.add(notes[:run])
			}
		}
		notes = notes[run:]
	}
	for _, d := range bySession {
		d.inbox.notify(d.lost)
	}
}

// add queues notes until one does not fit, and returns how many it has queued.
func (box *inbox) add(notes []Notification) int {
	box.mu.Lock()
	defer box.mu.Unlock()
	for i, n := range notes {
		more := inboxCharge(box.bytes+n.bytes()) - inboxCharge(box.bytes)
		if box.closed || box.bytes+n.bytes() > maxUnreadBytes || more > 0 && !box.memory.TryReserve(more) {
			return i
		}
		box.list, box.bytes = append(box.list, n), box.bytes+n.bytes()
	}
	return len(notes)
}

// close empties the inbox and stops using its memory account. A sender may still hold the inbox.
func (box *inbox) close() {
	box.mu.Lock()
	defer box.mu.Unlock()
	box.closed, box.list, box.bytes, box.sending = true, nil, 0, 0
}

// notify counts lost notifications, and wakes the client.
func (box *inbox) notify(lost int) {
	box.mu.Lock()
	box.lost += lost
	wake := box.wake
	box.mu.Unlock()
	if wake != nil {
		wake()
	}
}

// OnNotification registers f to be called when notifications arrive. f runs on other goroutines and
// must not block.
func (s *Session) OnNotification(f func()) {
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	s.inbox.wake = f
}

// Notifications dequeues the pending notifications, and returns how many were dropped. It returns
// nothing inside a transaction. The caller must call it again once it has sent them.
func (s *Session) Notifications() (list []Notification, lost int) {
	if s.txn.IsOpen() {
		return nil, 0
	}
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	list, lost = s.inbox.list, s.inbox.lost
	s.inbox.memory.Release(inboxCharge(s.inbox.sending))
	s.inbox.list, s.inbox.lost, s.inbox.bytes, s.inbox.sending = nil, 0, 0, s.inbox.bytes
	return list, lost
}

// Notify queues a notification, unless it is a duplicate. It is sent when the transaction commits or, outside
// a transaction, when the statement succeeds.
func (s *Session) Notify(channel, payload string) error {
	switch {
	case s.opt.ReadsOnly:
		return txn.ErrReadOnlyRequest
	case channel == "":
		return sqlerr.New(sqlerr.InvalidParameter, "channel name cannot be empty")
	case len(channel) > maxChannelBytes:
		return sqlerr.New(sqlerr.InvalidParameter, "channel name too long")
	case len(payload) > maxPayloadBytes:
		return sqlerr.New(sqlerr.InvalidParameter, "payload string too long")
	}
	note := Notification{s.pid, strings.Clone(channel), strings.Clone(payload)}
	if s.block.queued[note] {
		return nil
	}
	size := note.bytes() + entryBytes
	if err := s.reserve(size); err != nil {
		return err
	}
	if s.block.queued == nil {
		s.block.queued = map[Notification]bool{}
	}
	s.block.notes, s.block.queued[note] = append(s.block.notes, note), true
	s.block.notificationBytes += size
	return nil
}

// ListeningChannels returns the channels that the session listens to.
func (s *Session) ListeningChannels() []string { return slices.Sorted(maps.Keys(s.channels)) }

// listen executes LISTEN and UNLISTEN.
func (s *Session) listen(channel string, on bool) {
	c := listenChange{strings.Clone(channel), on}
	if s.txn.IsOpen() {
		s.block.on = append(s.block.on, c)
		s.block.notificationBytes += entryBytes
		return
	}
	s.eng.notifier.listen(s, c)
}

// commitNotifications applies the pending notifications of a committed transaction.
func (s *Session) commitNotifications() {
	for _, c := range s.block.on {
		s.eng.notifier.listen(s, c)
	}
	s.eng.notifier.send(s.block.notes)
}

// endStatementNotifications sends the notifications of a statement that ran outside a transaction, or discards
// them if the statement failed.
func (s *Session) endStatementNotifications(failure error) {
	if s.txn.IsOpen() || len(s.block.notes) == 0 {
		return
	}
	if failure == nil {
		s.eng.notifier.send(s.block.notes)
	}
	s.block.pendingNotifications = pendingNotifications{}
}

func (s *Session) notification(n *pg.Node) (tag string, err error) {
	switch st := n.Node.(type) {
	case *pg.Node_ListenStmt:
		if err := s.reserve(entryBytes); err != nil {
			return "", err
		}
		s.listen(st.ListenStmt.Conditionname, true)
		return "LISTEN", nil
	case *pg.Node_UnlistenStmt:
		s.listen(st.UnlistenStmt.Conditionname, false)
		return "UNLISTEN", nil
	}
	st := n.GetNotifyStmt()
	return "NOTIFY", s.Notify(st.Conditionname, st.Payload)
}
