package testengine

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/broker/session"
)

func TestPositionOfBits(t *testing.T) {
	RunScript(t, "select position(B'11' in B'00110') => 3")
}

func TestFormatTypeOfNumericArray(t *testing.T) {
	RunScript(t, "select format_type(1231, 655366) => numeric(10,2)[]")
}

func TestAmbiguousOperatorMessage(t *testing.T) {
	s, err := New(t).Engine(session.Config{}).Open(session.Options{User: "admin", Database: Database})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := run(s, "select '1' + '2'"); err == nil || strings.Count(err.Error(), "is not unique") != 1 {
		t.Errorf("got error %v", err)
	}
}
