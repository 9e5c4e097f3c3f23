package s3fence

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/ownership"
)

// Func describes one write. It is called at most once, while its Writer is locked, so it must return quickly and must not
// call that Writer's Write, Do, Settle or CleanUp. An error or a panic cancels the write.
type Func func(c *Change) error

// Change collects the changes of one write. It is valid only inside its [Func]. Invalid arguments make the write fail.
type Change struct {
	// Current is the content that the write replaces.
	Current *Snapshot

	state   []byte
	added   map[string]Object // By name.
	changed map[string]bool   // The names that were put or removed.
	invalid error
}

// SetState replaces the state, with up to [MaxState] bytes.
func (c *Change) SetState(state []byte) { c.state = bytes.Clone(state) }

// Put gives a name to an object, and removes the object that had it. o must be an upload of this Writer that no write has
// published yet, or an object of Current.
func (c *Change) Put(name string, o Object) {
	c.invalid = cmp.Or(c.invalid, checkName("an object's name", name))
	c.changed[name] = true
	c.added[name] = o
}

// Remove removes the named object, if there is one.
func (c *Change) Remove(name string) {
	c.changed[name] = true
	delete(c.added, name)
}

// nextHead runs fn and returns the head that it describes, with the uploads that the head publishes. The caller holds the lock.
func (w *Writer) nextHead(fn Func, operation string) (next head, published []string, _ error) {
	current := w.stored.Load()
	c := &Change{Current: w.snapshotOf(current.head), state: current.State, added: map[string]Object{}, changed: map[string]bool{}}
	if err := usercode.Recover(func() error { return fn(c) }); err != nil {
		return head{}, nil, err
	}
	added, published, err := w.checkAdded(current.head, c.added)
	next = current.successor()
	next.State = c.state
	next.Operations = w.nextOperations(current, operation)
	if len(c.changed) > 0 {
		kept := slices.DeleteFunc(slices.Clone(current.Objects), func(o storedObject) bool { return c.changed[o.Name] })
		next.Objects = append(kept, added...)
		slices.SortFunc(next.Objects, func(a, b storedObject) int { return strings.Compare(a.Name, b.Name) })
	}
	return next, published, errors.Join(c.invalid, err, checkLimits(next))
}

// nextOperations returns the unexpired ids, and the new one unless it is empty.
func (w *Writer) nextOperations(current *storedHead, operation string) map[string]int64 {
	now := current.clock.now()
	operations := map[string]int64{}
	for hash, expiry := range current.Operations {
		if now.Unix() <= expiry {
			operations[hash] = expiry
		}
	}
	if operation != "" {
		operations[operationHash(operation)] = now.Add(time.Second).Add(w.f.cfg.Retention).Unix() // The clock can be a second behind.
	}
	return operations
}

// checkAdded applies rule 1 of CleanUp. It returns the objects as they are stored, and the uploads that are new among them.
func (w *Writer) checkAdded(current head, objects map[string]Object) (added []storedObject, published []string, _ error) {
	inUse := sync.OnceValue(current.uploads)
	for name, o := range objects {
		id := strings.TrimPrefix(o.Key, w.folder.data())
		size, allowed := w.uploads.finished(id)
		if allowed {
			published = append(published, id)
		} else {
			size, allowed = inUse()[id]
		}
		if !allowed || size != o.Size {
			return nil, nil, ownership.Invalid("the object", fmt.Sprintf("%.120q (%d bytes)", o.Key, o.Size),
				"must be in Change.Current, or be an unpublished upload of this Writer that is younger than Config.Grace", "upload it again")
		}
		added = append(added, storedObject{Name: name, Upload: id, Size: size})
	}
	return added, published, nil
}

func checkLimits(h head) error {
	switch {
	case len(h.State) > MaxState:
		return ownership.Invalid("the state", fmt.Sprintf("%d bytes", len(h.State)), fmt.Sprintf("must have at most %d", MaxState), "upload it as an object")
	case len(h.Objects) > MaxObjects:
		return ownership.Invalid("the number of objects", len(h.Objects), fmt.Sprintf("must be at most %d", MaxObjects), "merge objects, or use several fences")
	case len(h.Operations) > MaxOperations:
		return ownership.Invalid("the number of operation ids", len(h.Operations), fmt.Sprintf("must be at most %d within Config.Retention", MaxOperations),
			"wait for ids to expire, or keep a position in the state instead")
	}
	return nil
}
