package hive

import (
	"fmt"
	"testing"
)

func TestParse(t *testing.T) {
	for _, tc := range []struct{ root, file, want string }{
		{"run=1/", "run=1/a=x/plain/b=/c=d.csv", `a="x" b="" `},
		{"in/a=", "in/a=1/f", `a="1" `},
		{"", "a=1/b=50%/a=2/f", `b="50%" a="2" `},
		{"", DirName("k/=", []byte("a b/c=%")) + "/" + DirName("n", nil) + "/f", `k/=="a b/c=%" n=NULL `},
		{"", DirName("e", []byte{}) + "/" + DirName("n", []byte(nullValue)) + "/f", `e="" n="` + nullValue + `" `},
	} {
		got := ""
		for _, p := range Parse(tc.root, tc.file) {
			if p.Value == nil {
				got += p.Key + "=NULL "
			} else {
				got += fmt.Sprintf("%s=%q ", p.Key, p.Value)
			}
		}
		if got != tc.want {
			t.Errorf("Parse(%q, %q) = %s, want %s", tc.root, tc.file, got, tc.want)
		}
	}
}
