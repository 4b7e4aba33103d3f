// Command services runs the service that its argument names.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

func main() {
	services := map[string]func(){"bank": bank, "lists": lists, "locks": locks, "quorum": quorum, "scheduler": scheduler}
	if len(os.Args) != 2 || services[os.Args[1]] == nil {
		log.Fatal("usage: services bank|lists|locks|quorum|scheduler")
	}
	services[os.Args[1]]()
}

// errRefused reports that a request has had no effect.
var errRefused = errors.New("refused")

type handler func(ctx context.Context, key string, body []byte) (any, error)

// route decodes the body of a request for a function.
func route[T any](function func(ctx context.Context, key string, value T) (any, error)) handler {
	return func(ctx context.Context, key string, body []byte) (any, error) {
		var value T
		if err := json.Unmarshal(body, &value); err != nil {
			return nil, err
		}
		return function(ctx, key, value)
	}
}

// serve serves the requests of c/client.c until SIGTERM, and then finishes the open ones.
func serve(routes map[string]handler) {
	if routes["setup"] == nil {
		routes["setup"] = func(context.Context, string, []byte) (any, error) { return nil, nil }
	}
	mux := http.NewServeMux()
	for name, handle := range routes {
		prefix, handle := "/"+name+"/", handle
		mux.HandleFunc(prefix, func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
			defer cancel()
			var result any
			body, err := io.ReadAll(r.Body)
			if err == nil {
				result, err = handle(ctx, strings.TrimPrefix(r.URL.Path, prefix), body)
			}
			if errors.Is(err, errRefused) {
				w.WriteHeader(http.StatusConflict)
			} else if err != nil {
				log.Printf("%s failed: %v", r.URL.Path, err)
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			json.NewEncoder(w).Encode(result)
		})
	}
	server := http.Server{Addr: ":8000", Handler: mux, ReadTimeout: 5 * time.Second}
	stopping, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	go func() {
		if err := server.ListenAndServe(); err != http.ErrServerClosed {
			log.Fatal(err)
		}
	}()
	<-stopping.Done()
	server.Shutdown(context.Background())
}

var client = http.Client{Timeout: 2 * time.Second}

// post sends JSON, and decodes the response into result.
func post(url string, value, result any) error {
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}
	response, err := client.Post(url, "application/json", strings.NewReader(string(body)))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return json.NewDecoder(response.Body).Decode(result)
}
