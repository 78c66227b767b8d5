package pgwire

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestSessionEndsWhenItsClientLeavesDuringAStatement(t *testing.T) {
	for name, following := range map[string]string{"no further message": "", "unread message": "H\x00\x00\x00\x04"} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t, trusting)
			nc := rawConn(t, s)
			query, _ := (&pgproto3.Query{String: "SELECT pg_sleep(500)"}).Encode(nil)
			nc.Write(query)
			waitRunning(t, s)
			nc.Write([]byte(following))
			nc.Close()
			testutil.Eventually(t, func() error {
				if sessions := s.cfg.Engine.Activities(); len(sessions) > 0 {
					return fmt.Errorf("sessions: %+v", sessions)
				}
				return nil
			})
		})
	}
}

func TestUnreadMessagesDoNotEndASession(t *testing.T) {
	s := newServer(t, trusting)
	nc := rawConn(t, s)
	query, _ := (&pgproto3.Query{String: "SELECT pg_sleep(1.5)"}).Encode(nil)
	nc.Write(query)
	waitRunning(t, s)
	nc.Write([]byte("H\x00\x00\x00\x04"))
	if readUntil(t, nc, 'C') == nil {
		t.Error("the statement did not complete")
	}
}
