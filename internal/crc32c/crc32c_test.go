package crc32c

import "testing"

func TestStandardCheckValue(t *testing.T) {
	b, h := []byte("123456789"), New()
	h.Write(b)
	for name, got := range map[string]uint32{"Sum": Sum(b), "Update": Update(Sum(b[:4]), b[4:]), "New": h.Sum32()} {
		if got != 0xe3069283 {
			t.Errorf("%s = %08x, want e3069283", name, got)
		}
	}
}
