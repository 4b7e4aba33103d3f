import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.sql.SQLException;
import java.util.concurrent.Executors;

/** Serves the requests of c/client.c with a pool of threads. */
final class Web {
    interface Service {
        /** Returns a number, or null. */
        Long handle(String function, String value) throws IOException, SQLException;
    }

    static void serve(Service service) throws IOException {
        System.setProperty("sun.net.httpserver.maxReqTime", "5");
        HttpServer server = HttpServer.create(new InetSocketAddress(8000), 0);
        server.setExecutor(Executors.newCachedThreadPool());
        server.createContext("/", exchange -> {
            try (exchange) {
                String function = exchange.getRequestURI().getPath().split("/")[1];
                String value = new String(exchange.getRequestBody().readAllBytes());
                int status = 200;
                Long result = null;
                try {
                    result = service.handle(function, value);
                } catch (IOException | SQLException error) {
                    System.err.println(function + " failed: " + error.getMessage());
                    status = 503;
                }
                byte[] body = (result + "\n").getBytes();
                exchange.sendResponseHeaders(status, body.length);
                exchange.getResponseBody().write(body);
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(() -> server.stop(1)));
        server.start();
    }
}
