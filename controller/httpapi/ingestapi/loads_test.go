package ingestapi

import (
	"errors"
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
)

func TestBeginRequest(t *testing.T) {
	valid := rest.BeginRequest{Mode: "replace", Files: []string{fmt.Sprintf("%016x%016x", 1, 2)}}
	cmd, err := beginCommand(&valid, &pb.Table{})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := cmd.Mode, pb.LoadMode_LOAD_REPLACE_ALL; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if got, want := fmt.Sprint(cmd.Files), "[1 2]"; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	for _, req := range []rest.BeginRequest{
		{Mode: "reread"},
		{Mode: "append", From: "2026-01-01"},
		{Mode: "replace-range", From: "2026-01-01"},
		{Mode: "append", Files: []string{"ff"}},
	} {
		if _, err := beginCommand(&req, &pb.Table{}); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%+v: got %v, want a 400 error", req, err)
		}
	}
}
