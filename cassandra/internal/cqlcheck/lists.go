package cqlcheck

import "strings"

// KeepElements returns the statement with only the elements [from:to] in the list of one IN (…), and the positions of the markers that
// it has lost, in ascending order. The text that was parsed must start with the statement's first keyword.
func (s *Statement) KeepElements(in Relation, from, to int) (text string, lostMarkers []int) {
	list := in.Value
	var kept []string
	for i, element := range list.Elements {
		switch {
		case from <= i && i < to:
			kept = append(kept, element.Text)
		case element.Marker >= 0:
			lostMarkers = append(lostMarkers, element.Marker)
		default:
			lostMarkers = append(lostMarkers, element.nested...)
		}
	}
	return s.Text[:in.listStart] + "(" + strings.Join(kept, ", ") + ")" + s.Text[in.listStart+len(list.Text):], lostMarkers
}

// NestedMarkers returns the positions of the markers inside a compound term.
func (t Term) NestedMarkers() []int { return t.nested }
