package testutil

import (
	"errors"
	"net"
	"testing"
)

func TestCutDialerClosesAndRefusesUntilHealed(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	defer listener.Close()
	var d Dialer
	defer d.Disconnect()
	dial := func() (net.Conn, error) { return d.DialContext(t.Context(), "tcp", listener.Addr().String()) }
	conn, err := dial()
	Must(t, err)

	refusal := errors.New("cut")
	heal := d.Cut(refusal)
	if _, err := conn.Write([]byte("x")); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a write after the cut returned %v, want %v", err, net.ErrClosed)
	}
	if _, err := dial(); !errors.Is(err, refusal) {
		t.Errorf("a dial after the cut returned %v, want %v", err, refusal)
	}
	heal()
	_, err = dial()
	Must(t, err)
}
