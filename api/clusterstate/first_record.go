package clusterstate

// ReasonFirstRecord is the reason of an EndSegmentRequest that does not end its segment, but proposes its EndMark as
// the segment's StartMark (see ingest.RawBatch.StartMark). The response has the segment with the mark that has won.
const ReasonFirstRecord = "first_record"
