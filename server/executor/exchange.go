package executor

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/exchange"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// senderFactory returns a function that connects to a receiver of the fragment's rows.
func (s *Service) senderFactory(ctx *fn.Context) exchange.Dialer {
	return func(to plan.Receiver, port int) (exchange.Outlet, error) {
		if me := s.env.Instance.Id; to.Instance == me {
			return s.Stages.DialLocal(ctx, to.Stage, port, "server "+me)
		}
		return s.openSender(ctx, to, port)
	}
}

// runStage runs operators over rows that other servers send.
func (s *Service) runStage(ctx context.Context, end context.CancelCauseFunc, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
	fctx := f.Context()
	fctx.Context = ctx
	fctx.Memory = s.cfg.Memory.OpenFor(ctx, f.User, f.MemoryLimit, end)
	defer fctx.Memory.Close()
	return s.Stages.Run(fctx, f, s.cfg.Spill.For(f.User), s.senderFactory(fctx), emit)
}

// openSender returns an outlet to a stage on another server.
func (s *Service) openSender(ctx context.Context, to plan.Receiver, port int) (exchange.Outlet, error) {
	me := s.env.Instance.Id
	inst := s.env.View.State().Instances[to.Instance]
	if inst == nil || inst.GrpcAddr == "" {
		return nil, sqlerr.New(sqlerr.ConnectionFailure, "server %s does not know the address of server %s", me, to.Instance)
	}
	client, err := s.peers.Client(inst.GrpcAddr)
	if err != nil {
		return nil, err
	}
	es := &exchangeSender{client: client, from: me, to: to, port: port}
	es.ctx, es.stop = context.WithCancel(ctx)
	return es, nil
}

// exchangeSender sends batches to a stage on another server. An exchange among n servers has n² senders, most of
// them with few rows. A sender therefore opens its stream only for its first batch, which may also be its last.
type exchangeSender struct {
	ctx    context.Context
	stop   context.CancelFunc
	client pb.ServerClient
	from   string
	to     plan.Receiver
	port   int

	stream   grpc.ClientStreamingClient[pb.ExchangeChunk, pb.ExchangeReply] // nil before the first chunk
	sentLast bool
	done     bool // the receiver needs no more rows, and the stream is closed
}

var _ exchange.Finisher = (*exchangeSender)(nil)

func (es *exchangeSender) Put(r exchange.Rows) error {
	return es.send(r.Batch, &pb.ExchangeChunk{DictionaryOf: r.DictionaryOf})
}

// Copies implements exchange.Copier.
func (es *exchangeSender) Copies() {}

// Finish implements exchange.Finisher.
func (es *exchangeSender) Finish(b *column.Batch) error {
	if err := es.send(b, &pb.ExchangeChunk{Last: true}); err != nil {
		return err
	}
	es.sentLast = true
	return es.stream.CloseSend()
}

// send adds b, which may be nil, to c and sends it.
func (es *exchangeSender) send(b *column.Batch, c *pb.ExchangeChunk) (err error) {
	if es.done {
		return exchange.ErrReceiverDone
	}
	if b != nil {
		if c.Batch, err = batchcodec.Encode(b); err != nil {
			return err
		}
	}
	if es.stream == nil {
		if es.stream, err = es.client.Exchange(es.ctx); err != nil {
			return es.connectionError(err)
		}
		c.ProtocolVersion, c.Stage, c.Port, c.From = api.ProtocolVersion, es.to.Stage, uint32(es.port), es.from
	}
	err = es.stream.Send(c)
	if errors.Is(err, io.EOF) { // the receiver has already responded
		if err = es.awaitResponse(); err == nil {
			es.done = true
			return exchange.ErrReceiverDone
		}
		return err
	}
	if err != nil {
		return es.connectionError(err)
	}
	return nil
}

func (es *exchangeSender) awaitResponse() error {
	if _, err := es.stream.CloseAndRecv(); err != nil {
		return es.connectionError(err)
	}
	return nil
}

func (es *exchangeSender) End(err error) error {
	defer es.stop()
	if err != nil {
		return nil // the broker gets the error, and cancels the receiver
	}
	if !es.sentLast {
		if err := es.Finish(nil); err != nil {
			return err
		}
	}
	return es.awaitResponse()
}

// connectionError wraps a transport error with the names of both servers.
func (es *exchangeSender) connectionError(err error) error {
	if s := status.Convert(err); s.Code() == codes.ResourceExhausted {
		// A retry would fail too. After this SQLSTATE, the broker shuffles rows instead of large aggregate states.
		return sqlerr.New(sqlerr.OutOfMemory, "out of memory: a message from server %s to server %s is too large: %s", es.from, es.to.Instance, s.Message())
	}
	return sqlerr.New(sqlerr.ConnectionFailure, "server %s cannot send rows to server %s: %w", es.from, es.to.Instance, api.Plain(err))
}
