// Package recipes runs the tests of examples/recipes on real servers. That module starts none itself, so that it depends
// only on the libraries of its recipes.
package recipes
