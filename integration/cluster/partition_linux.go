package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
)

// canFilter reports whether this process may add firewall rules and choose its children's group.
var canFilter = sync.OnceValue(func() bool {
	return os.Geteuid() == 0 && exec.Command("nft", "list", "tables").Run() == nil
})

// groupOf returns the group id of the JVM at an address. Firewall rules identify the sender by its group, because every
// loopback connection has the source address 127.0.0.1.
func groupOf(address string) uint32 {
	ip := netip.MustParseAddr(address).As4()
	return 61000 + 4*uint32(ip[2]) + uint32(ip[3])
}

// CanIsolate returns nil if [Node.Isolate] works, and otherwise says what it needs.
func (c *Cluster) CanIsolate() error {
	if !c.CanFault() || !strings.HasPrefix(c.nodes[0].address, "127.0.") || !canFilter() {
		return errors.New("cluster: partitions need servers started as JVM processes, root, and nft (apt-get install nftables)")
	}
	return nil
}

var droppedPackets = regexp.MustCompile(`counter packets [1-9]`)

// Isolate drops the traffic between this node and the other nodes, until reconnect is called or ctx ends. Clients still
// reach every node. It returns once a packet has been dropped.
//
// The rules belong to a child process, and the kernel removes them when it exits. A killed test therefore leaves none.
func (n *Node) Isolate(ctx context.Context) (reconnect func(), err error) {
	if err := n.cluster.CanIsolate(); err != nil {
		return nil, err
	}
	// A closed socket has no group but still sends its buffer, so a set remembers the connections that were cut.
	const connection = "ip daddr . tcp sport . tcp dport"
	const set = "set cut { typeof " + connection + "; flags dynamic; }"
	table, rules := "tenure_"+strings.ReplaceAll(n.address, ".", "_"), connection+" @cut drop; "
	for _, other := range n.cluster.nodes {
		if other != n {
			const drop = "ip daddr %s meta skgid %d add @cut { " + connection + " } counter drop; "
			rules += fmt.Sprintf(drop+drop, n.address, groupOf(other.address), other.address, groupOf(n.address))
		}
	}
	var output strings.Builder
	nft := exec.CommandContext(ctx, "nft", "--interactive")
	nft.Env, nft.Stderr = []string{"HOME=" + os.DevNull}, &output // no history file
	input, err := nft.StdinPipe()
	if err == nil {
		err = nft.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("cluster: isolate %s: %w", n.name, err)
	}
	reconnect = sync.OnceFunc(func() {
		_ = input.Close()
		_ = nft.Wait()
	})
	_, err = fmt.Fprintf(input, "add table ip %s { flags owner; %s; chain out { type filter hook output priority 0; %s}; }\n", table, set, rules)
	wait, cancel := limit(ctx)
	defer cancel()
	for ; err == nil; err = sleep(wait, 4*pause) {
		if listed, _ := exec.CommandContext(wait, "nft", "list", "table", "ip", table).Output(); droppedPackets.Match(listed) {
			return reconnect, nil
		}
	}
	reconnect()
	return nil, fmt.Errorf("cluster: isolate %s: no packet was dropped: %w\n%s", n.name, err, &output)
}
