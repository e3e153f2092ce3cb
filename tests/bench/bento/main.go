// Bento, with only the components that sinks.py uses. With the argument "receive", it is the receiver for both sides instead.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"sync/atomic"

	_ "github.com/lib/pq"
	_ "github.com/warpstreamlabs/bento/public/components/io"
	_ "github.com/warpstreamlabs/bento/public/components/kafka"
	_ "github.com/warpstreamlabs/bento/public/components/pure"
	_ "github.com/warpstreamlabs/bento/public/components/sql/base"
	"github.com/warpstreamlabs/bento/public/service"
)

func main() {
	if len(os.Args) == 3 && os.Args[1] == "receive" {
		log.Fatal(receive(os.Args[2]))
	}
	service.RunCLI(context.Background())
}

// A GET returns the number of POSTs so far.
func receive(address string) error {
	var count atomic.Int64
	return http.ListenAndServe(address, http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		if request.Method == http.MethodGet {
			fmt.Fprint(response, count.Load())
			return
		}
		if _, err := io.Copy(io.Discard, request.Body); err == nil {
			count.Add(1)
			response.WriteHeader(http.StatusNoContent)
		}
	}))
}
