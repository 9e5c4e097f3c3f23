package kclient

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// serve relays the requests of one pipe concurrently, and writes their responses in order.
func (s *Seed) serve(pipe net.Conn) {
	ctx, stop := context.WithCancel(s.sharing)
	defer stop()
	context.AfterFunc(ctx, func() { _ = pipe.Close() })
	var lastWritten chan struct{}
	for {
		req, id, err := readRequest(pipe)
		if err != nil {
			return
		}
		previous := lastWritten
		written := make(chan struct{})
		lastWritten = written
		s.pipes.Go(func() {
			defer close(written)
			resp, err := s.answer(req, previous == nil)
			if err != nil {
				s.end()
				return
			}
			if previous != nil {
				<-previous
			}
			if ctx.Err() == nil {
				_, _ = pipe.Write(encodeResponse(resp, id)) // After an error, the next read fails too.
			}
		})
	}
}

// answer outlasts the pipe, because a cancelled request could end the connection of all clients.
func (s *Seed) answer(req kmsg.Request, first bool) (kmsg.Response, error) {
	switch key := kmsg.Key(req.Key()); {
	case key == kmsg.ApiVersions && first:
		versions := s.versions
		versions.Version = req.GetVersion()
		return &versions, nil
	case key == kmsg.SASLHandshake, key == kmsg.SASLAuthenticate:
		return req.ResponseKind(), nil
	}
	version := req.GetVersion()
	resp, err := s.broker.Request(s.sharing, pinnedRequest{req, version})
	if err == nil && resp.GetVersion() != version {
		return nil, fmt.Errorf("the broker no longer supports version %d", version)
	}
	return resp, err
}

type pinnedRequest struct {
	kmsg.Request
	version int16
}

func (r pinnedRequest) MaxVersion() int16 { return r.version }

// readRequest trusts its input, which kgo has written.
func readRequest(pipe io.Reader) (_ kmsg.Request, correlationID int32, _ error) {
	var size uint32
	if err := binary.Read(pipe, binary.BigEndian, &size); err != nil {
		return nil, 0, err
	}
	frame := kbin.Reader{Src: make([]byte, size)}
	if _, err := io.ReadFull(pipe, frame.Src); err != nil {
		return nil, 0, err
	}
	req := kmsg.RequestForKey(frame.Int16())
	req.SetVersion(frame.Int16())
	correlationID = frame.Int32()
	frame.NullableString() // The client id, which the Seed has too.
	if req.IsFlexible() {
		kmsg.SkipTags(&frame)
	}
	return req, correlationID, req.ReadFrom(frame.Src)
}

func encodeResponse(resp kmsg.Response, correlationID int32) []byte {
	frame := kbin.AppendInt32(make([]byte, 4), correlationID)
	if resp.IsFlexible() && kmsg.Key(resp.Key()) != kmsg.ApiVersions {
		frame = append(frame, 0) // No tagged fields.
	}
	frame = resp.AppendTo(frame)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

// pipeConn reports the end of a pipe as an error that kgo always retries.
type pipeConn struct{ net.Conn }

func (c pipeConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, asClosed(err)
}

func (c pipeConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, asClosed(err)
}

func asClosed(err error) error {
	if err == io.EOF || err == io.ErrClosedPipe {
		return net.ErrClosed
	}
	return err
}

// pipeLogin is the SASL session of a pipe, which needs no credentials.
type pipeLogin struct{}

func (pipeLogin) Challenge([]byte) (done bool, _ []byte, _ error) { return true, nil, nil }
