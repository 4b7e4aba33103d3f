import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static java.nio.file.StandardOpenOption.CREATE_NEW;
import static java.nio.file.StandardOpenOption.SYNC;

import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;

/** Hands out serial numbers up to a limit, which is durable before any of them is used. */
final class Serials {
    private static final Path FILE = Path.of("/data/limit");
    private static long last;
    private static long limit;

    public static void main(String[] arguments) throws IOException {
        limit = Long.parseLong(Files.readString(FILE).strip());
        last = limit;
        Web.serve((function, value) -> next());
    }

    private static synchronized long next() throws IOException {
        if (last == limit) {
            Path temporary = FILE.resolveSibling("limit.new");
            Files.deleteIfExists(temporary);
            Files.writeString(temporary, Long.toString(limit + 5), CREATE_NEW, SYNC);
            Files.move(temporary, FILE, ATOMIC_MOVE);
            try (var directory = FileChannel.open(FILE.getParent())) {
                directory.force(true);
            }
            limit += 5;
        }
        return ++last;
    }
}
