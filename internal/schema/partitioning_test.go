package schema

import "testing"

// The hashes match Kafka's and Java's.
func TestPartitionFunctions(t *testing.T) {
	for text, want := range map[string]int32{
		"21": -973932308, "foobar": -790332482, "a-little-bit-long-string": -985981536, "a-little-bit-longer-string": -1486304829,
		"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8": -58897971, "abc": 479470107,
	} {
		if got := int32(murmur2([]byte(text))); got != want {
			t.Errorf("murmur2 of %q is %d, want %d", text, got, want)
		}
	}
	for text, want := range map[string]int32{"": 0, "abc": 96354, "é": 233, "😀": 1772899} {
		if got := javaHash([]byte(text)); got != want {
			t.Errorf("hash code of %q is %d, want %d", text, got, want)
		}
	}
	f := func(fn PartitionFunction, n int64, want uint32) {
		t.Helper()
		if got := (Partitioning{fn, 10}).Of(nil, n, false); got != want {
			t.Errorf("%d is in partition %d, want %d", n, got, want)
		}
	}
	f(PartitionModulo, 47, 7)
	f(PartitionModulo, -3, 7)
	f(PartitionMurmur, 21, (2147483648-973932308)%10)
	f(PartitionHashCode, 12, (31*'1'+'2')%10)
}

func TestPartitionConfig(t *testing.T) {
	f := func(partition, want string) {
		t.Helper()
		cfg, _, _, _, err := ParsePinotTable([]byte(`{"tableName":"t","tableType":"OFFLINE","tableIndexConfig":{"segmentPartitionConfig":{"columnPartitionMap":` + partition + `}}}`))
		if err == nil {
			err = Validate(cfg, &Schema{Fields: []Field{{Name: "id", Type: Int64}, {Name: "x", Type: Float64}, {Name: "s", Type: Text}}})
		}
		if got := errorText(err); got != want {
			t.Errorf("%s: %s\nwant %s", partition, got, want)
		}
	}
	const path = "tableIndexConfig.segmentPartitionConfig"
	f(`{"id":{"functionName":"Modulo","numPartitions":4},"s":{"functionName":"Murmur","numPartitions":4}}`, "")
	f(`{"id":{"functionName":"Murmur3","numPartitions":4}}`, path+`.columnPartitionMap.id.functionName: "Murmur3" is not supported; use Murmur, Modulo or HashCode`)
	f(`{"id":{"functionName":"Murmur","numPartitions":1000000}}`, path+".columnPartitionMap.id.numPartitions: must be from 1 to 100000")
	f(`{"x":{"functionName":"Murmur","numPartitions":4}}`, path+`: the partition function does not support column "x" of type DOUBLE`)
	f(`{"s":{"functionName":"Modulo","numPartitions":4}}`, path+`: the partition function does not support column "s" of type STRING`)
	f(`{"nix":{"functionName":"Modulo","numPartitions":4}}`, path+`: column "nix" does not exist in the schema`)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
