import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;

/** Runs Kafka's tools for a script. Each input line is a `Call` in JSON, and each output line a `Tool.Result`. */
final class ToolRunner {
    record Call(String name, String input, String[] arguments) {}

    private ToolRunner() {}

    public static void main(String[] arguments) throws Exception {
        ObjectMapper json = new ObjectMapper();
        BufferedReader calls = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream results = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        // A thread that outlives its tool must not write between the results.
        System.setOut(System.err);
        for (String line = calls.readLine(); line != null; line = calls.readLine()) {
            Call call = json.readValue(line, Call.class);
            results.println(json.writeValueAsString(Tool.run(call.name, call.input, call.arguments)));
        }
        Runtime.getRuntime().halt(0);
    }
}
