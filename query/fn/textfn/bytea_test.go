package textfn

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/fn/fntest"
)

func TestBinaryFunctions(t *testing.T) {
	fntest.Run(t, RegisterBinary, `
		#(bit,bit) 1100; 1010 => 0110
		&(bit,bit) 1; 10 => ERROR 22026
		~(bit) 10 => 01
		<<(bit,int4) 1011; 2 => 1100
		set_bit(bit,int4,int4) 000; 1; 1 => 010
		get_bit(bytea,int8) \x02; 1 => 1
		get_byte(bytea,int4) \x02; 1 => ERROR 2202E
		set_byte(bytea,int4,int4) \x0000; 1; 255 => \x00ff
		bit_count(bytea) \x0f01 => 5
		btrim(bytea,bytea) \x000100; \x00 => \x01
		substring(bit,int4,int4) 10110; 2; 3 => 011
		overlay(bytea,bytea,int4) \x010203; \xff; 2 => \x01ff03
	`)
}
