package cluster

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// shareVariable holds the path of the Unix socket on which Share serves its clusters.
const shareVariable = "TENURE_SHARED_CLUSTERS"

// The clusters that most suites use. A test process starts any other cluster itself.
var (
	commonCassandra, _ = Cassandra{}.resolve()
	commonKafka, _     = Kafka{BrokerSession: 3 * time.Second}.resolve()
)

// Share runs cmd and returns an exit code. ForTest in cmd's test processes gets the common clusters from this process,
// which starts them on first use and stops them when cmd ends.
func Share(cmd *exec.Cmd) int { return Run(sharedCommand{cmd}) }

type sharedCommand struct{ cmd *exec.Cmd }

func (s sharedCommand) Run() int {
	if err := s.serve(); err != nil {
		log.Print(err)
		return 1
	}
	return 0
}

func (s sharedCommand) serve() error {
	dir, err := os.MkdirTemp("", "tenure-share-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	service := rpc.NewServer()
	if err := service.RegisterName("Clusters", shareService{}); err != nil {
		return err
	}
	listener, err := net.Listen("unix", filepath.Join(dir, "socket"))
	if err != nil {
		return err
	}
	defer listener.Close()
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go service.ServeConn(conn)
		}
	}()
	s.cmd.Env = append(s.cmd.Environ(), shareVariable+"="+listener.Addr().String())
	return s.cmd.Run()
}

// The messages are aliases of unnamed types, because net/rpc refuses unexported named ones.
type (
	shareRequest = struct {
		Kafka, Single bool
		Op            string
		Node, Lines   int
	}
	shareReply = struct {
		Addresses   []string
		Chosen, Log string
		PID         int
		State       State
	}
)

type shareService struct{}

// Do runs one operation on a node and returns the node's status.
func (shareService) Do(req shareRequest, reply *shareReply) error {
	var description interface {
		Start(context.Context) (*Cluster, error)
	} = commonCassandra
	switch {
	case req.Kafka && req.Single:
		description = Kafka{Brokers: 1, BrokerSession: commonKafka.BrokerSession}
	case req.Kafka:
		description = commonKafka
	case req.Single:
		description = Cassandra{Nodes: 1}
	}
	c, err := share(description, func() (*Cluster, error) { return description.Start(context.Background()) })
	if err != nil {
		return err
	}
	ctx, cancel := limit(context.Background())
	defer cancel()
	n := c.nodes[req.Node]
	switch req.Op {
	case "freeze":
		err = n.server.freeze()
	case "thaw":
		err = n.server.thaw()
	case "kill":
		err = n.server.kill()
	case "start":
		err = n.server.start()
	case "accepts":
		err = n.server.accepts(ctx)
	case "healthy":
		err = c.healthy(ctx, n.address)
	}
	*reply = shareReply{Addresses: c.Addresses(), Chosen: c.chosen, Log: n.Log(req.Lines), PID: n.PID(), State: n.State()}
	return err
}

// isShared reports whether Share provides the cluster with this description.
func isShared(description any) bool {
	return os.Getenv(shareVariable) != "" &&
		(description == commonCassandra && os.Getenv(cassandraVariables.addresses) == "" ||
			description == commonKafka && os.Getenv(kafkaVariables.addresses) == "")
}

// connectShared returns a cluster whose nodes belong to the process that runs Share.
func connectShared(ctx context.Context, kafka bool) (*Cluster, error) {
	status, err := remoteServer{Kafka: kafka}.call(ctx, "status")
	if err != nil {
		return nil, err
	}
	servers := map[string]remoteServer{}
	c := &Cluster{
		chosen:  status.Chosen + ", shared",
		healthy: func(ctx context.Context, address string) error { return servers[address].do(ctx, "healthy") },
		release: func() error { return nil },
	}
	for i, address := range status.Addresses {
		servers[address] = remoteServer{Kafka: kafka, Node: i}
		c.nodes = append(c.nodes, &Node{cluster: c, name: nodeName(i, address), address: address, server: servers[address]})
	}
	return c, nil
}

// remoteServer is a server of a shared cluster. It connects for each call, so it leaves no goroutine in a test.
type remoteServer shareRequest

func (s remoteServer) call(ctx context.Context, op string) (reply shareReply, err error) {
	client, err := rpc.Dial("unix", os.Getenv(shareVariable))
	if err != nil {
		return reply, fmt.Errorf("cluster: %s: %w", shareVariable, err)
	}
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })()
	s.Op = op
	s.Single = defaultNodes() == 1
	if err := client.Call("Clusters.Do", shareRequest(s), &reply); err != nil {
		return reply, errors.Join(context.Cause(ctx), err)
	}
	return reply, nil
}

func (s remoteServer) do(ctx context.Context, op string) error {
	_, err := s.call(ctx, op)
	return err
}

// status reports the node as dead if the sharing process is gone, because its servers end with it.
func (s remoteServer) status() shareReply {
	reply, _ := s.call(context.Background(), "status")
	return reply
}

func (s remoteServer) pid() int      { return s.status().PID }
func (s remoteServer) state() State  { return s.status().State }
func (s remoteServer) freeze() error { return s.do(context.Background(), "freeze") }
func (s remoteServer) thaw() error   { return s.do(context.Background(), "thaw") }
func (s remoteServer) kill() error   { return s.do(context.Background(), "kill") }
func (s remoteServer) start() error  { return s.do(context.Background(), "start") }

// accepts fetches the server's log itself if ctx ends, because the call then returns without the sharing process's error.
func (s remoteServer) accepts(ctx context.Context) error {
	err := s.do(ctx, "accepts")
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("wait for it to take connections: %w; the end of its log:\n%s", context.Cause(ctx), s.log(logLines))
	}
	return err
}

func (s remoteServer) log(lines int) string {
	s.Lines = lines
	return s.status().Log
}
