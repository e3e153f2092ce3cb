// Sends one HTTP body repeatedly for a fixed time, and prints how many bodies it sent and how long that took.
// It writes prepared bytes to the socket, so that it leaves most of the CPU to the node.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"time"
)

var (
	address     = flag.String("address", "", "HOST:PORT")
	target      = flag.String("target", "", "path and query")
	contentType = flag.String("type", "", "content type")
	body        = flag.String("body", "", "the body of a request, or a chunk of a stream")
	connections = flag.Int("connections", 1, "number of connections")
	duration    = flag.Duration("duration", time.Second, "how long to send")
	isStream    = flag.Bool("stream", false, "send one chunked request per connection")
)

func main() {
	flag.Parse()
	send := sendRequests
	if *isStream {
		send = sendStream
	}
	head := fmt.Sprintf("POST %s HTTP/1.1\r\nhost: %s\r\ncontent-type: %s\r\n", *target, *address, *contentType)
	begun := time.Now()
	counts := make(chan int)
	for i := 0; i < *connections; i++ {
		go func() { counts <- send(must(net.Dial("tcp", *address)), head, begun.Add(*duration)) }()
	}
	total := 0
	for i := 0; i < *connections; i++ {
		total += <-counts
	}
	fmt.Println(total, time.Since(begun).Seconds())
}

func sendRequests(connection net.Conn, head string, deadline time.Time) (count int) {
	request := []byte(fmt.Sprintf("%scontent-length: %d\r\n\r\n%s", head, len(*body), *body))
	reader := bufio.NewReaderSize(connection, 1<<16)
	for ; time.Now().Before(deadline); count++ {
		must(connection.Write(request))
		readResponse(reader)
	}
	return count
}

func sendStream(connection net.Conn, head string, deadline time.Time) (count int) {
	done := make(chan struct{})
	go func() {
		readResponse(bufio.NewReaderSize(connection, 1<<16))
		close(done)
	}()
	chunk := []byte(fmt.Sprintf("%x\r\n%s\r\n", len(*body), *body))
	must(io.WriteString(connection, head+"transfer-encoding: chunked\r\n\r\n"))
	for ; time.Now().Before(deadline); count++ {
		must(connection.Write(chunk))
	}
	must(io.WriteString(connection, "0\r\n\r\n"))
	<-done
	return count
}

func readResponse(reader *bufio.Reader) {
	response := must(http.ReadResponse(reader, nil))
	if response.StatusCode != http.StatusOK {
		log.Fatalf("%s: %s", response.Status, must(io.ReadAll(response.Body)))
	}
	must(io.Copy(io.Discard, response.Body))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
