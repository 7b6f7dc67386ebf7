import com.alipay.sofa.jraft.*;
import com.alipay.sofa.jraft.closure.ReadIndexClosure;
import com.alipay.sofa.jraft.conf.Configuration;
import com.alipay.sofa.jraft.core.StateMachineAdapter;
import com.alipay.sofa.jraft.entity.PeerId;
import com.alipay.sofa.jraft.entity.Task;
import com.alipay.sofa.jraft.error.RaftError;
import com.alipay.sofa.jraft.option.NodeOptions;
import com.alipay.sofa.jraft.storage.snapshot.SnapshotReader;
import com.alipay.sofa.jraft.storage.snapshot.SnapshotWriter;
import java.io.*;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** A key-value server on SOFAJRaft, with its own transport and its log in RocksDB. */
public class Server extends StateMachineAdapter {
    static final String DIR = "/var/lib/store";
    volatile Properties values = new Properties();
    Node node;

    @Override
    public void onApply(Iterator entries) {
        for (; entries.hasNext(); entries.next()) {
            String[] command = StandardCharsets.UTF_8.decode(entries.getData().duplicate()).toString().split(" ");
            values.put(command[0], command[1]);
            if (entries.done() != null) entries.done().run(Status.OK());
        }
    }

    @Override
    public void onSnapshotSave(SnapshotWriter writer, Closure done) {
        try (var file = new FileOutputStream(writer.getPath() + "/values")) {
            values.store(file, null);
            file.getFD().sync();
        } catch (IOException error) {
            done.run(new Status(RaftError.EIO, "%s", error));
            return;
        }
        writer.addFile("values");
        done.run(Status.OK());
    }

    @Override
    public boolean onSnapshotLoad(SnapshotReader reader) {
        try (var file = new FileInputStream(reader.getPath() + "/values")) {
            var loaded = new Properties();
            loaded.load(file);
            values = loaded;
            return true;
        } catch (IOException error) {
            return false;
        }
    }

    static PeerId peer(String name) {
        return new PeerId(name, 7000);
    }

    /** Gives a member its new place in the configuration; for "remove" that is none. */
    void changeMembers(String verb, PeerId member, Closure done) {
        var members = new Configuration(node.listPeers(), node.listLearners());
        members.removePeer(member);
        members.removeLearner(member);
        if (verb.equals("add_voter")) members.addPeer(member);
        if (verb.equals("add_learner")) members.addLearner(member);
        node.changePeers(members, done);
    }

    String handle(String verb, String rest) throws Exception {
        if (verb.equals("read_local")) return "ok " + values.getProperty(rest, "");
        if (verb.equals("is_leader")) return "ok " + node.isLeader();
        if (!List.of("read", "snapshot").contains(verb) && !node.isLeader()) return "refused not the leader";
        var result = new CompletableFuture<Status>();
        switch (verb) {
            case "read" -> node.readIndex(new byte[0], new ReadIndexClosure() {
                @Override
                public void run(Status status, long index, byte[] context) {
                    result.complete(status);
                }
            });
            case "write" -> node.apply(new Task(ByteBuffer.wrap(rest.getBytes()), result::complete));
            case "snapshot" -> node.snapshot(result::complete);
            case "transfer" -> result.complete(node.transferLeadershipTo(peer(rest)));
            default -> changeMembers(verb, peer(rest), result::complete);
        }
        Status status = result.get(2, TimeUnit.SECONDS);
        if (status.isOk()) return "ok " + (verb.equals("read") ? values.getProperty(rest, "") : "");
        return (verb.equals("read") ? "refused " : "unknown ") + status;
    }

    void serve(Socket connection) {
        try (connection; var lines = new BufferedReader(new InputStreamReader(connection.getInputStream()))) {
            for (String line; (line = lines.readLine()) != null; ) {
                String[] words = (line + " ").split(" ", 2);
                String answer;
                try {
                    answer = handle(words[0], words[1].strip());
                } catch (Exception error) {
                    answer = "unknown " + error;
                }
                connection.getOutputStream().write((answer.replace('\n', ' ') + "\n").getBytes());
            }
        } catch (IOException error) {
            // The client has gone.
        }
    }

    public static void main(String[] arguments) throws IOException {
        Files.createDirectories(Path.of(DIR));
        var server = new Server();
        var first = List.of(arguments[1].split(","));
        var options = new NodeOptions();
        options.setFsm(server);
        options.setLogUri(DIR + "/log");
        options.setRaftMetaUri(DIR + "/meta");
        options.setSnapshotUri(DIR + "/snapshot");
        options.getRaftOptions().setSyncMeta(true);
        if (first.contains(arguments[0])) {
            options.setInitialConf(new Configuration(first.stream().map(Server::peer).toList()));
        }
        server.node = new RaftGroupService("store", peer(arguments[0]), options).start();
        try (var listener = new ServerSocket(8000)) {
            while (true) {
                Socket connection = listener.accept();
                new Thread(() -> server.serve(connection)).start();
            }
        }
    }
}
