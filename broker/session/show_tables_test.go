package session_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestInspection(t *testing.T) {
	testengine.RunScript(t, `
		describe numbers => n|bigint|YES||
		describe missing => 42P01
		create role r
		set role r
		show tables =>
		show create table numbers => 42501
	`)
}
