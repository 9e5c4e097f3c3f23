package sink

import (
	"fmt"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

// position is a sinkpos.Position as it is stored, which conditions compare. Both cells are null until a sink has written.
type position struct {
	source *string
	next   *int64
}

func at(source string, next int64) position { return position{&source, &next} }

func encodePosition(p sinkpos.Position) position { return at(p.Text(), p.Next) }

func (p position) decode() (sinkpos.Position, error) {
	return sinkpos.ParseText(orZero(p.source), orZero(p.next))
}

// before returns the position at an earlier offset of the batch that ends at p.
func (p position) before(offset int64) position {
	end, _ := p.decode() // the end of a batch comes from encodePosition
	return encodePosition(end.Before(offset))
}

func (p position) rejections() blame.Count {
	decoded, _ := p.decode() // without a position, there are none
	return decoded.Rejections
}

// withRejections takes a position that has none.
func (p position) withRejections(count blame.Count) position {
	if count == (blame.Count{}) {
		return p
	}
	decoded, _ := p.decode() // a new position comes from encodePosition
	decoded.Rejections = count
	return encodePosition(decoded)
}

func (p position) equal(o position) bool {
	return orZero(p.source) == orZero(o.source) && (p.next == nil) == (o.next == nil) && orZero(p.next) == orZero(o.next)
}

func (p position) String() string {
	if p.next == nil {
		return "no offset"
	}
	return fmt.Sprintf("offset %d of %s", *p.next, orZero(p.source))
}

func orZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}
