package pushed

import (
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/payload"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// maxFirehoseText limits the total size of a delivery's records after decompression.
const maxFirehoseText = 1 << 30

// addFirehose adds the records of an Amazon Data Firehose delivery, a valid JSON array of objects such
// as {"data": "e30="}. The data of each is read like a JSON body.
func (b *batcher) addFirehose(records []byte) (err error) {
	unwrapper := payload.NewUnwrapper(maxRecordBytes)
	jsontext.EachItem(records, func(record []byte) bool {
		switch text, invalid := firehoseText(unwrapper, record); {
		case unwrapper.Produced > maxFirehoseText:
			err = invalidBody("the Firehose records exceed the limit of %d bytes when decompressed; reduce the buffer size", maxFirehoseText)
		case invalid != nil:
			b.position++
			err = b.addRecord(ingest.Record{Value: record, RejectReason: invalid.Error()}, b.position)
		default:
			err = b.addJSON(text)
		}
		return err == nil
	})
	return err
}

func firehoseText(unwrapper *payload.Unwrapper, record []byte) ([]byte, error) {
	data := jsontext.Field(record, "data")
	if len(data) == 0 || data[0] != '"' {
		return nil, errors.New(`the Firehose record has no string "data"`)
	}
	value, err := base64.StdEncoding.AppendDecode(nil, jsontext.Unquote(data))
	if err != nil {
		return nil, fmt.Errorf("the data of the Firehose record is not valid base64: %w", err)
	}
	return unwrapper.Unwrap(value)
}
