// Package quickstart runs the first examples of the README and the guides on one empty node or broker.
package quickstart
