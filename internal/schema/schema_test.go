package schema

import "testing"

func TestFinderAgreesWithLookup(t *testing.T) {
	s := &Schema{Fields: []Field{{Name: "id"}, {Name: "ID"}, {Name: "Ab"}, {Name: "aB"}, {Name: "AB"}, {Name: "Été"}, {Name: "K"}}}
	find := s.Finder()
	for _, name := range []string{"id", "Id", "ID", "ab", "Ab", "été", "ÉTÉ", "Été", "k", "\u212a", "", "missing"} {
		for _, quoted := range []bool{false, true} {
			if want, _ := s.Lookup(name, quoted); find(name, quoted) != want {
				t.Errorf("%q, quoted %t: got %d, want %d", name, quoted, find(name, quoted), want)
			}
		}
	}
}
