package netfn

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/fn/fntest"
)

func TestFunctions(t *testing.T) {
	fntest.Run(t, Register, `
		host(inet) 10.1.2.3/8 => 10.1.2.3
		abbrev(cidr) 10.1.0.0/16 => 10.1/16
		family(inet) ::1 => 6
		netmask(inet) 10.1.2.3/20 => 255.255.240.0
		broadcast(inet) 10.1.2.3/24 => 10.1.2.255/24
		set_masklen(cidr,int4) 10.1.0.0/16; 8 => 10.0.0.0/8
		<<(inet,inet) 10.0.0.0/8; 10.0.0.0/8 => f
		<<=(inet,inet) 10.0.0.0/8; 10.0.0.0/8 => t
		+(inet,int8) 10.0.0.255; 1 => 10.0.1.0
		+(inet,int8) 255.255.255.255; 1 => ERROR 22003
		-(inet,inet) 10.0.1.0; 10.0.0.1 => 255
		&(inet,inet) 10.1.2.3; 0.0.0.255 => 0.0.0.3
		trunc(macaddr) 12:34:56:78:90:ab => 12:34:56:00:00:00
	`)
}
