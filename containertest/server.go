package containertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/wait"
)

// A server is one container, and where clients reach it.
type server struct {
	container *testcontainers.DockerContainer
	address   string
}

// start runs a container with one published port, and waits as its options say.
func start(ctx context.Context, image, port string, options []testcontainers.ContainerCustomizer) (server, error) {
	published := func(c *container.HostConfig) {
		c.PortBindings = network.PortMap{network.MustParsePort(port): {{HostIP: netip.MustParseAddr("127.0.0.1")}}}
	}
	c, err := testcontainers.Run(ctx, image, append([]testcontainers.ContainerCustomizer{
		testcontainers.WithExposedPorts(port), testcontainers.WithHostConfigModifier(published),
	}, options...)...)
	s := server{container: c}
	if err == nil {
		s.address, err = reach(ctx, c, port)
	}
	if err != nil {
		return server{}, s.fail(ctx, err)
	}
	return s, nil
}

// reach returns where this process reaches a port of the container.
func reach(ctx context.Context, c testcontainers.Container, port string) (string, error) {
	address, err := c.PortEndpoint(ctx, port, "")
	if err != nil {
		return "", err
	}
	host, mapped, err := net.SplitHostPort(address)
	if host == "localhost" { // it may also be ::1, where nothing is published
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, mapped), err
}

// fail removes the container, and adds diagnostics to err.
func (s server) fail(ctx context.Context, err error) error {
	return errors.Join(fmt.Errorf("%w%s%s", err, s.unreachable(), s.log(ctx)), s.Close())
}

// unreachable says so if nothing answers at the published port: in a container testcontainers-go may take the wrong
// address for the engine's.
func (s server) unreachable() string {
	if s.address == "" {
		return ""
	}
	c, err := net.DialTimeout("tcp", s.address, time.Second)
	if err == nil {
		_ = c.Close()
		return ""
	}
	return "; nothing answers at " + s.address + ": if the tests run in a container, set TESTCONTAINERS_HOST_OVERRIDE, " +
		"to 127.0.0.1 where the engine runs in the same one (else see the documentation of containertest)"
}

// log returns the end of what the server has written, for an error.
func (s server) log(ctx context.Context) string {
	if s.container == nil {
		return ""
	}
	r, err := s.container.Logs(context.WithoutCancel(ctx))
	if err != nil {
		return ""
	}
	defer r.Close()
	text, _ := io.ReadAll(r)
	if len(text) == 0 {
		return ""
	}
	return "; the end of its log:\n" + string(bytes.TrimSpace(text[max(0, len(text)-4<<10):]))
}

// Address returns host and port for clients.
func (s server) Address() string { return s.address }

// Close ends the server at once and removes it with its data.
func (s server) Close() error {
	return testcontainers.TerminateContainer(s.container, testcontainers.StopTimeout(0))
}

// waitForLog waits up to startLimit for a line in the server's log. A log strategy has its own timeout, 60 s by
// default, which the outer deadline does not extend.
func waitForLog(line string) testcontainers.CustomizeRequestOption {
	return testcontainers.WithWaitStrategyAndDeadline(startLimit, wait.ForLog(line).WithStartupTimeout(startLimit))
}
