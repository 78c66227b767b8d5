package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/controller/ledger"
)

func TestAuditAllowsSupersededRows(t *testing.T) {
	for _, hidesRows := range []bool{false, true} {
		var out strings.Builder
		cmd := &cobra.Command{}
		cmd.SetOut(&out)
		err := printAudit(cmd, []ledger.Partition{{Rows: 100, Records: 100}}, map[uint32]uint64{0: 10}, hidesRows)
		if (err == nil) != hidesRows || strings.Contains(out.String(), "FAULT") == hidesRows {
			t.Errorf("hidesRows %t: error %v, output\n%s", hidesRows, err, out.String())
		}
	}
}
