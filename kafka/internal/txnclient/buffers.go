package txnclient

import (
	"math/bits"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// buffers has the memory of encoded batches. The pool at index i has capacities of 2^i bytes. Larger batches are not pooled.
var buffers [24]sync.Pool

func sizeClass(size int) int { return bits.Len(uint(size - 1)) }

// getBuffer returns an empty buffer with room for size bytes.
func getBuffer(size int) []byte {
	class := sizeClass(size)
	if class >= len(buffers) {
		return make([]byte, 0, size)
	}
	if pooled, ok := buffers[class].Get().(*[]byte); ok {
		return (*pooled)[:0]
	}
	return make([]byte, 0, 1<<class)
}

// putBuffer takes a result of getBuffer that nothing reads any more.
func putBuffer(buffer []byte) {
	if class := sizeClass(cap(buffer)); class < len(buffers) {
		buffers[class].Put(&buffer)
	}
}

// sizedRequest grows the client's write buffer once. kmsg would grow it in many steps, each of which copies it.
type sizedRequest struct {
	*kmsg.ProduceRequest
	size int
}

// requestOverheadPerBatch exceeds what a request needs for a topic's name and a partition's header.
const requestOverheadPerBatch = 512

func (r sizedRequest) AppendTo(dst []byte) []byte {
	if cap(dst)-len(dst) < r.size {
		dst = slices.Grow(dst, r.size+r.size/4) // The client reuses the buffer, and the next request may be a little larger.
	}
	return r.ProduceRequest.AppendTo(dst)
}
