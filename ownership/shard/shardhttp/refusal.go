package shardhttp

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/sharding/shardset"
)

// The protocol between a sender and a receiver:
//
//  1. A forwarded request has a random nonce in nonceHeader. The nonce may end with a dot and the milliseconds that are left
//     of MaxWait.
//  2. The receiver removes the header before it calls user code, which therefore cannot produce a refusal.
//  3. A receiver that does not run the request refuses it: it answers 421 with the same header. It never forwards it.
const nonceHeader = "Tenure-Forward-V1"

// receiverWait is how long a receiver waits for its shard before it refuses. The rest of MaxWait passes in the sender,
// which can then tell a waiting receiver from a frozen one.
const receiverWait = time.Second

func newNonce(left time.Duration) string {
	return fmt.Sprintf("%s.%d", rand.Text(), left.Milliseconds())
}

// waitLeft returns the time that a nonce names, or 0.
func waitLeft(nonce string) time.Duration {
	_, text, _ := strings.Cut(nonce, ".")
	milliseconds, _ := strconv.ParseInt(text, 10, 32) // A larger number gives the maximum.
	return time.Duration(milliseconds) * time.Millisecond
}

// takeNonce removes the nonce from r. It returns "" for a request that was not forwarded.
func takeNonce(r *http.Request) string {
	nonce := r.Header.Get(nonceHeader)
	if nonce != "" {
		r.Header = r.Header.Clone()
		r.Header.Del(nonceHeader)
	}
	return nonce
}

// receive runs or refuses a forwarded request.
func (h *handler) receive(x *exchange, nonce string) {
	x.r = x.r.WithContext(context.WithValue(x.r.Context(), shardset.ForwardedKey{}, true))
	x.deadline = time.Now().Add(receiverWait)
	x.senderDeadline = time.Now().Add(min(waitLeft(nonce), h.cfg.MaxWait))
	_, _ = h.serveOrLocate(x) // The sender finds the owner itself.
	if x.ran {
		return
	}
	// An HTTP/1 server closes a connection with a large unread body, and the reset can destroy the refusal. With Expect,
	// the body has not been sent, and reading would ask for it.
	if x.r.ProtoMajor == 1 && x.r.Header.Get("Expect") == "" && x.r.Body != nil {
		_, _ = io.CopyN(io.Discard, x.r.Body, maxBuffered+1)
	}
	x.w.Header().Set(nonceHeader, nonce)
	x.w.Header().Set("Cache-Control", "no-store")
	x.w.WriteHeader(http.StatusMisdirectedRequest)
}

func isRefusal(response *http.Response, nonce string) bool {
	return response.StatusCode == http.StatusMisdirectedRequest && response.Header.Get(nonceHeader) == nonce
}
