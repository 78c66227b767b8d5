package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestWideRecords ingests a batch whose unnested rows are too large to materialize at once.
func TestWideRecords(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	brokers, produce := startKafkaTopics(t, "wide")
	var records []*kgo.Record
	for i := range 9 {
		records = append(records, &kgo.Record{Value: fmt.Appendf(nil, `{"id":%d,"s":%q,"l":[%s1]}`, i, strings.Repeat("x", 100<<10), strings.Repeat("1,", 99))})
	}
	produce(append(records, &kgo.Record{Value: []byte(`{"id":"x"}`)}, &kgo.Record{Value: []byte(`{"id":100,"s":"a\u0000b"}`)})...)
	c := newBatchCluster(t)
	script(t, c.connect(),
		fmt.Sprintf(`CREATE TABLE wide (id int NOT NULL, s text, l int) WITH (stream = kafka, stream.topic = 'wide', stream.brokers = '%s', stream.start = smallest,
		stream.flush_rows = 500, config = '{"ingestionConfig":{"continueOnError":true,"complexTypeConfig":{"fieldsToUnnest":["l"]}}}')`, brokers))
	c.eventually("SELECT sum(id) FROM wide", 3700)
	c.eventually("SELECT count(*) FROM wide WHERE id = 100 AND s IS NULL", 1)
	c.eventually(`SELECT count(*) FROM system.ingestion_errors WHERE offset_text = '9'`, 1)
	c.checkAudit("wide")
}
