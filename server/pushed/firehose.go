package pushed

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/payload"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// maxFirehoseText limits the total size of a delivery's records after decompression.
const maxFirehoseText = 1 << 30

// addFirehose adds the records of an Amazon Data Firehose delivery, a valid JSON array of objects such
// as {"data": "e30="}. The data of each is read like a JSON body.
func (b *batcher) addFirehose(records []byte) (err error) {
	unwrapper, buffers := payload.NewUnwrapper(b.ctx, maxRecordBytes), resource.Reservation{Account: b.held.Account}
	defer func() { buffers.Account.Release(buffers.Held()) }()
	jsontext.EachItem(records, func(record []byte) bool {
		err = b.addFirehoseRecord(unwrapper, &buffers, record)
		return err == nil
	})
	return err
}

// addFirehoseRecord adds one record. buffers covers the largest record so far, because the unwrapper keeps its memory.
func (b *batcher) addFirehoseRecord(unwrapper *payload.Unwrapper, buffers *resource.Reservation, record []byte) error {
	var text []byte
	var invalid, refused error
	// The size is known only afterwards, so the slots bound the memory until it has been reserved.
	canceled := decodeSlots.Run(b.ctx, buffers.Account.User(), func() {
		const copies = 3 // the text, and a buffer that has doubled to hold it
		before := unwrapper.Produced
		text, invalid = firehoseText(unwrapper, record)
		refused = buffers.Set(max(buffers.Held(), copies*int64(unwrapper.Produced-before)))
	})
	if err := cmp.Or(canceled, refused, context.Cause(b.ctx)); err != nil { // an interrupted record is not invalid
		return err
	}
	switch {
	case unwrapper.Produced > maxFirehoseText:
		return invalidBody("the Firehose records exceed the limit of %d bytes when decompressed; reduce the buffer size", maxFirehoseText)
	case invalid != nil:
		b.position++
		return b.addRecord(ingest.Record{Value: record, RejectReason: invalid.Error()}, b.position)
	}
	if err := b.addJSON(text); err != nil {
		return err
	}
	// Even a short value keeps its whole text in memory until the batch is flushed.
	if b.pinned += len(text); b.pinned >= batchBytes {
		return b.flush()
	}
	return nil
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
