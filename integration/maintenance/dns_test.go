//go:build linux

package maintenance

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
)

// dns answers all lookups of the test process, because gocql takes no resolver.
var dns = nameServer{hosts: map[string][]string{}}

// A nameServer serves A records over in-memory connections.
type nameServer struct {
	mu    sync.Mutex
	hosts map[string][]string // IPv4 addresses by name
}

func (s *nameServer) set(name string, addresses []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hosts[name] = addresses
}

func (s *nameServer) lookup(name string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hosts[name]
}

// dial returns a connection that answers one query. As over TCP, a length precedes each message.
func (s *nameServer) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		var length uint16
		if err := binary.Read(server, binary.BigEndian, &length); err != nil {
			return
		}
		query := make([]byte, length)
		if _, err := io.ReadFull(server, query); err != nil {
			return
		}
		answer := s.answer(query)
		_, _ = server.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(answer))), answer...))
	}()
	return client, nil
}

// answer follows RFC 1035, section 4.1.
func (s *nameServer) answer(query []byte) []byte {
	const headerSize, typeA = 12, 1
	var labels []string
	end := headerSize
	for query[end] != 0 {
		next := end + 1 + int(query[end])
		labels = append(labels, string(query[end+1:next]))
		end = next
	}
	var addresses []string
	if binary.BigEndian.Uint16(query[end+1:]) == typeA {
		addresses = s.lookup(strings.Join(labels, "."))
	}
	question := query[headerSize : end+5] // the name, its type and its class

	message := []byte{query[0], query[1], 0x85, 0x80} // the query's id; an authoritative answer without an error
	message = append(message, 0, 1, 0, byte(len(addresses)), 0, 0, 0, 0)
	message = append(message, question...)
	for _, address := range addresses {
		message = append(message, question...)
		message = append(message, 0, 0, 0, 0, 0, 4) // no TTL; four bytes follow
		message = append(message, netip.MustParseAddr(address).AsSlice()...)
	}
	return message
}
