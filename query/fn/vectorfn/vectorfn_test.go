package vectorfn

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/fn/fntest"
)

func TestFunctions(t *testing.T) {
	fntest.Run(t, Register, `
		l2_distance(float4[],float4[]) {0,0}; {3,4} => 5
		euclidean_distance(float4[],float4[]) {0,0}; {3,4} => 25
		l1_distance(float4[],float4[]) {0,0}; {3,-4} => 7
		dot_product(float4[],float4[]) {1,2}; {3,4} => 11
		cosine_distance(float4[],float4[]) {1,0}; {0,1} => 1
		cosine_distance(float4[],float4[],float8) {0}; {1}; 9 => 9
		l2_distance(float4[],float4[]) {1}; {1,2} => ERROR 22023
		vector_norm(float4[]) {3,4} => 5
		vector_similarity(float4[],float4[]) {1}; {1} => ERROR 0A000
	`)
}
