package obs

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// stalledClient does not read its response until release is closed.
type stalledClient struct {
	*httptest.ResponseRecorder
	release chan struct{}
}

func (c stalledClient) Write(b []byte) (int, error) {
	<-c.release
	return c.ResponseRecorder.Write(b)
}

func TestSlowScrapersShareResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gathered, release := 0, make(chan struct{})
		cache := newScrapeCache(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			gathered++
			fmt.Fprint(w, gathered)
		}))
		expect := func(when string, want int) {
			t.Helper()
			w := httptest.NewRecorder()
			if cache.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil)); w.Body.String() != fmt.Sprint(want) {
				t.Errorf("%s: got scrape %s, want %d", when, w.Body, want)
			}
		}
		expect("first", 1)
		expect("second", 2)
		for range 100 {
			go cache.ServeHTTP(stalledClient{httptest.NewRecorder(), release}, httptest.NewRequest("GET", "/metrics", nil))
			synctest.Wait()
		}
		expect("beside slow clients", 2+maxScrapesInFlight)
		time.Sleep(maxScrapeAge)
		expect("later beside slow clients", 3+maxScrapesInFlight)
		close(release)
		synctest.Wait()
		expect("after the slow clients", 4+maxScrapesInFlight)
	})
}
