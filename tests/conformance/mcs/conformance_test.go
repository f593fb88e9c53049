// Runs the conformance suite of the Multi-Cluster Services API; see ../mcs.sh.
package mcs

import (
	"testing"

	"sigs.k8s.io/mcs-api/conformance"
)

func TestConformance(t *testing.T) {
	conformance.TestConformance(t)
}
