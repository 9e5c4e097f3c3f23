package slow

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/testing/slowlink"
)

// A path is the network between one process and the nodes. It is a gocql.Dialer that counts requests and injects faults.
// Its zero value has no fault and no limit.
type path struct {
	link *slowlink.Link // It is optional.

	mu       sync.Mutex
	conns    []*pathConn
	isCut    bool
	delays   map[string]time.Duration // by the node's address
	requests map[string]int           // by the node's address
}

// delayAnswers makes the answers of the nodes arrive late. The nodes still work on every request at once. A shorter delay also
// applies to the answers that are on their way.
func (p *path) delayAnswers(d time.Duration, nodes ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delays = map[string]time.Duration{}
	for _, node := range nodes {
		p.delays[node] = d
	}
}

// forgetConnections silently drops all further traffic of the existing connections, as a restarted firewall does. New
// connections work.
func (p *path) forgetConnections() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		c.forgotten.Store(true)
	}
}

// cut closes all connections and refuses new ones. To the nodes, the process has crashed.
func (p *path) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isCut = true
	for _, c := range p.conns {
		c.close()
	}
}

// requestsByNode returns how many requests each node has received.
func (p *path) requestsByNode() map[string]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.requests)
}

func (p *path) totalRequests() int {
	total := 0
	for _, n := range p.requestsByNode() {
		total += n
	}
	return total
}

func (p *path) countRequest(node string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.requests == nil {
		p.requests = map[string]int{}
	}
	p.requests[node]++
}

func (p *path) delayOf(node string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.delays[node]
}

// DialContext implements gocql.Dialer.
func (p *path) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	remote, err := net.ResolveTCPAddr(network, address)
	if err != nil {
		return nil, err
	}
	dial := new(net.Dialer).DialContext
	if p.link != nil {
		dial = p.link.Dialer(dial)
	}
	server, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	driverEnd, client := net.Pipe()
	c := &pathConn{path: p, node: remote.IP.String(), client: client, server: server}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isCut {
		c.close()
		return nil, errors.New("the path is cut")
	}
	p.conns = append(p.conns, c)
	c.start()
	return tcpPipe{driverEnd, remote}, nil
}

// A tcpPipe is a pipe with a TCP address, which gocql requires.
type tcpPipe struct {
	net.Conn
	remote *net.TCPAddr
}

func (c tcpPipe) RemoteAddr() net.Addr { return c.remote }

// A pathConn forwards one connection of a path.
type pathConn struct {
	path           *path
	node           string
	client, server net.Conn
	forgotten      atomic.Bool
}

// An answer is the data of one read from a node.
type answer struct {
	data []byte
	sent time.Time
}

func (c *pathConn) start() {
	answers := make(chan answer, 4096)
	go c.forwardRequests()
	go c.readAnswers(answers)
	go c.deliverAnswers(answers)
}

func (c *pathConn) close() {
	c.client.Close()
	c.server.Close()
}

// The header of a CQL frame ends with the length of its body, in four bytes.
const headerBytes = 9

func (c *pathConn) forwardRequests() {
	defer c.close()
	for {
		frame := make([]byte, headerBytes)
		if _, err := io.ReadFull(c.client, frame); err != nil {
			return
		}
		bodyBytes := binary.BigEndian.Uint32(frame[headerBytes-4:])
		frame = append(frame, make([]byte, bodyBytes)...)
		if _, err := io.ReadFull(c.client, frame[headerBytes:]); err != nil {
			return
		}
		if c.forgotten.Load() {
			continue
		}
		c.path.countRequest(c.node)
		if _, err := c.server.Write(frame); err != nil {
			return
		}
	}
}

func (c *pathConn) readAnswers(answers chan<- answer) {
	defer close(answers)
	buffer := make([]byte, 16<<10)
	for {
		n, err := c.server.Read(buffer)
		if err != nil {
			return
		}
		answers <- answer{bytes.Clone(buffer[:n]), time.Now()}
	}
}

func (c *pathConn) deliverAnswers(answers <-chan answer) {
	for a := range answers {
		for time.Since(a.sent) < c.path.delayOf(c.node) {
			time.Sleep(10 * time.Millisecond)
		}
		if !c.forgotten.Load() {
			_, _ = c.client.Write(a.data) // If the driver has closed its end, forwardRequests ends the connection.
		}
	}
	if !c.forgotten.Load() {
		c.close()
	}
}
