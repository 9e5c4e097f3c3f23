package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/ownership"
)

// answers reports what Cassandra answers to each of a worker's writes, by reading along on its connections. The fence's verdicts
// cannot serve: a writer stops waiting for an answer after its request timeout, and once a new owner has written, it can only say
// that the outcome is unknown.
//
// It understands the uncompressed protocol of version 4, which the demo's sessions use.
type answers struct {
	dialer gocql.Dialer
	send   func(event)

	mu     sync.Mutex
	writes map[string]event // by the id of a payment
}

// expect records the tenure under which a payment is about to be written.
func (a *answers) expect(p payment, partition int32, token ownership.Token) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.writes[p.ID] = event{What: evWrite, Partition: partition, Token: token}
}

// DialContext implements gocql's Dialer.
func (a *answers) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := a.dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &watchedConn{Conn: conn, answers: a, sent: map[uint16]event{}}, nil
}

// watchedConn is one connection to Cassandra.
type watchedConn struct {
	net.Conn
	answers *answers
	sent    map[uint16]event // by stream; answers.mu guards it
	partial []byte           // the start of the next answer
}

// Constants of the CQL protocol.
const (
	headerSize    = 9 // version, flags, stream, opcode and length
	opError       = 0x00
	opBatch       = 0x0d
	hasWarnings   = 0x08
	errUnprepared = 0x2500
	resultVoid    = 1
	resultRows    = 2
	oneTable      = 0x01
	firstCompound = 0x20 // the lowest id of a type that has further types
)

// Write takes one whole frame, as gocql sends it.
func (c *watchedConn) Write(frame []byte) (int, error) {
	if len(frame) > headerSize && frame[4] == opBatch {
		c.remember(binary.BigEndian.Uint16(frame[2:]), ofPayment.FindAllString(string(frame), -1))
	}
	return c.Conn.Write(frame)
}

func (c *watchedConn) remember(stream uint16, payments []string) {
	if len(payments) == 0 {
		return
	}
	c.answers.mu.Lock()
	defer c.answers.mu.Unlock()
	if write, found := c.answers.writes[payments[0]]; found {
		write.Payments = payments
		c.sent[stream] = write
	}
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.partial = append(c.partial, p[:n]...)
	for len(c.partial) >= headerSize {
		size := headerSize + int(binary.BigEndian.Uint32(c.partial[5:]))
		if size < headerSize || len(c.partial) < size {
			break
		}
		c.answered(c.partial[:size])
		c.partial = c.partial[size:]
	}
	return n, err
}

func (c *watchedConn) answered(frame []byte) {
	c.answers.mu.Lock()
	defer c.answers.mu.Unlock()
	stream := binary.BigEndian.Uint16(frame[2:])
	write, found := c.sent[stream]
	if !found {
		return
	}
	delete(c.sent, stream)
	if e, final := readAnswer(write, frame); final {
		c.answers.send(e)
	}
}

// Close reports the writes that have no answer.
func (c *watchedConn) Close() error {
	err := c.Conn.Close()
	c.answers.mu.Lock()
	defer c.answers.mu.Unlock()
	for _, write := range c.sent {
		write.Outcome, write.Error = unknown, "the connection was closed before the answer came"
		c.answers.send(write)
	}
	clear(c.sent)
	return err
}

// readAnswer adds the outcome to a write. final is false if the driver will send the write again.
func readAnswer(write event, frame []byte) (_ event, final bool) {
	body := &fields{rest: frame[headerSize:]}
	if frame[1]&hasWarnings != 0 {
		for range body.number(2) {
			body.text()
		}
	}
	kind := body.number(4)
	write.Outcome, write.Error = unknown, "the demo cannot read Cassandra's answer"
	if frame[4] == opError {
		write.Error = fmt.Sprintf("Cassandra answered %.200q", body.text())
		return write, kind != errUnprepared
	}
	var row map[string][]byte
	if kind == resultRows {
		row = body.firstRow()
	}
	wasApplied, stored := row["[applied]"], row[cqlname.FenceColumn]
	if len(stored) == 8 {
		write.Highest = ownership.Token(binary.BigEndian.Uint64(stored))
	}
	switch {
	case body.broken:
	case kind == resultVoid, len(wasApplied) == 1 && wasApplied[0] != 0:
		write.Outcome, write.Error = applied, ""
	case len(wasApplied) != 1:
	case write.Highest > write.Token:
		write.Outcome, write.Error = refused, ""
	default:
		write.Outcome, write.Error = failed, "the worker has already replaced it by another attempt"
	}
	return write, true
}

// fields reads the body of a frame.
type fields struct {
	rest   []byte
	broken bool // It was too short, or has a type that the ledger lacks.
}

func (f *fields) take(n int) []byte {
	if f.broken = f.broken || n > len(f.rest); f.broken || n < 0 { // A negative length stands for null.
		return nil
	}
	taken := f.rest[:n]
	f.rest = f.rest[n:]
	return taken
}

// number reads a short or an int.
func (f *fields) number(size int) int {
	var n int32
	for _, b := range f.take(size) {
		n = n<<8 | int32(b)
	}
	return int(n)
}

func (f *fields) text() string { return string(f.take(f.number(2))) }

// firstRow returns the values by the name of their column.
func (f *fields) firstRow() map[string][]byte {
	flags, count := f.number(4), f.number(4)
	var columns []string
	for i := 0; i < count && !f.broken; i++ {
		if i == 0 || flags&oneTable == 0 {
			f.text() // keyspace
			f.text() // table
		}
		columns = append(columns, f.text())
		if f.number(2) >= firstCompound {
			f.broken = true
		}
	}
	f.number(4) // rows
	row := map[string][]byte{}
	for _, name := range columns {
		row[name] = f.take(f.number(4))
	}
	return row
}
