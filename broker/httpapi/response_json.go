package httpapi

import (
	"encoding/json"
	"strconv"
)

// appendTo appends the response as encoding/json would, without the opening brace. It is
// hand-written so that encoding does not dominate the cost of small queries.
func (r *response) appendTo(dst []byte) []byte {
	dst = strconv.AppendInt(append(dst, `"numRowsResultSet":`...), r.NumRowsResultSet, 10)
	dst = strconv.AppendBool(append(dst, `,"partialResult":`...), r.PartialResult)
	dst = append(dst, `,"exceptions":[`...)
	for i, e := range r.Exceptions {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = strconv.AppendInt(append(dst, `{"errorCode":`...), int64(e.ErrorCode), 10)
		dst = append(appendString(append(dst, `,"message":`...), e.Message), '}')
	}
	dst = append(dst, ']')
	dst = strconv.AppendBool(append(dst, `,"numGroupsLimitReached":`...), r.NumGroupsLimitReached)
	dst = strconv.AppendInt(append(dst, `,"timeUsedMs":`...), r.TimeUsedMs, 10)
	dst = appendString(append(dst, `,"requestId":`...), r.RequestID)
	dst = append(dst, `,"clientRequestId":`...)
	if r.ClientRequestID == nil {
		dst = append(dst, "null"...)
	} else {
		dst = appendString(dst, *r.ClientRequestID)
	}
	dst = appendString(append(dst, `,"brokerId":`...), r.BrokerID)
	dst = strconv.AppendInt(append(dst, `,"numDocsScanned":`...), r.NumDocsScanned, 10)
	dst = strconv.AppendInt(append(dst, `,"totalDocs":`...), r.TotalDocs, 10)
	dst = strconv.AppendInt(append(dst, `,"numEntriesScannedInFilter":`...), r.NumEntriesScannedInFilter, 10)
	dst = strconv.AppendInt(append(dst, `,"numEntriesScannedPostFilter":`...), r.NumEntriesScannedPostFilter, 10)
	dst = strconv.AppendInt(append(dst, `,"numServersQueried":`...), int64(r.NumServersQueried), 10)
	dst = strconv.AppendInt(append(dst, `,"numServersResponded":`...), int64(r.NumServersResponded), 10)
	dst = strconv.AppendInt(append(dst, `,"numSegmentsQueried":`...), r.NumSegmentsQueried, 10)
	dst = strconv.AppendInt(append(dst, `,"numSegmentsProcessed":`...), r.NumSegmentsProcessed, 10)
	dst = strconv.AppendInt(append(dst, `,"numSegmentsMatched":`...), r.NumSegmentsMatched, 10)
	dst = strconv.AppendInt(append(dst, `,"numConsumingSegmentsQueried":`...), r.NumConsumingSegmentsQueried, 10)
	dst = strconv.AppendInt(append(dst, `,"numConsumingSegmentsProcessed":`...), r.NumConsumingSegmentsProcessed, 10)
	dst = strconv.AppendInt(append(dst, `,"numConsumingSegmentsMatched":`...), r.NumConsumingSegmentsMatched, 10)
	dst = strconv.AppendInt(append(dst, `,"minConsumingFreshnessTimeMs":`...), r.MinConsumingFreshnessTimeMs, 10)
	dst = strconv.AppendInt(append(dst, `,"numSegmentsPrunedByBroker":`...), r.NumSegmentsPrunedByBroker, 10)
	dst = strconv.AppendInt(append(dst, `,"numSegmentsPrunedByServer":`...), r.NumSegmentsPrunedByServer, 10)
	if r.Snapshot != "" {
		dst = appendString(append(dst, `,"snapshot":`...), r.Snapshot)
	}
	if len(r.Warnings) > 0 {
		dst = appendStrings(append(dst, `,"warnings":`...), r.Warnings)
	}
	if r.Command != "" {
		dst = appendString(append(dst, `,"command":`...), r.Command)
	}
	if r.MoreRows {
		dst = append(dst, `,"moreRows":true`...)
	}
	if r.Writes {
		dst = append(dst, `,"writes":true`...)
	}
	if r.cursorPage != nil {
		// Marshal cannot fail, because the struct has only numbers and strings.
		page, _ := json.Marshal(r.cursorPage)
		return append(append(dst, ','), page[1:]...)
	}
	return append(dst, '}')
}

// appendTo appends the column names and types to dst as a JSON object.
func (s *dataSchema) appendTo(dst []byte) []byte {
	dst = appendStrings(append(dst, `{"columnNames":`...), s.ColumnNames)
	return append(appendStrings(append(dst, `,"columnDataTypes":`...), s.ColumnDataTypes), '}')
}

func appendStrings(dst []byte, list []string) []byte {
	dst = append(dst, '[')
	for i, s := range list {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendString(dst, s)
	}
	return append(dst, ']')
}
