package executor

import (
	"errors"
	"io"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exchange"
)

// finishedStream is the stream to a receiver that has already responded.
type finishedStream struct {
	grpc.ClientStream
	closed bool
}

func (s *finishedStream) Send(*pb.ExchangeChunk) error {
	if s.closed {
		return errors.New("SendMsg called after CloseSend")
	}
	return io.EOF
}

func (s *finishedStream) CloseAndRecv() (*pb.ExchangeReply, error) {
	s.closed = true
	return &pb.ExchangeReply{}, nil
}

func TestReceiverThatFinishesEarlyIsNoFailure(t *testing.T) {
	es := &exchangeSender{stream: &finishedStream{}, stop: func() {}}
	for _, err := range []error{es.send(nil, &pb.ExchangeChunk{}), es.End(nil)} {
		if !errors.Is(err, exchange.ErrReceiverDone) {
			t.Errorf("got %v, want ErrReceiverDone", err)
		}
	}
}

func TestOversizedMessageIsNoConnectionFailure(t *testing.T) {
	for code, want := range map[codes.Code]string{codes.ResourceExhausted: sqlerr.OutOfMemory, codes.Unavailable: sqlerr.ConnectionFailure} {
		if err := (&exchangeSender{}).connectionError(status.Error(code, "failed")); sqlerr.Code(err) != want {
			t.Errorf("%v: got %v, want SQLSTATE %s", code, err, want)
		}
	}
}
