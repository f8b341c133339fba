// The peer of non_beam_peers_SUITE on JInterface.
import com.ericsson.otp.erlang.OtpErlangAtom;
import com.ericsson.otp.erlang.OtpErlangPid;
import com.ericsson.otp.erlang.OtpErlangTuple;
import com.ericsson.otp.erlang.OtpMbox;
import com.ericsson.otp.erlang.OtpNode;

final class Echo {
    public static void main(String[] arguments) throws Exception {
        OtpMbox mailbox = new OtpNode(arguments[0] + "@localhost", arguments[1]).createMbox("echo");
        String hub = arguments[2];
        if (arguments[3].equals("dials")) {
            mailbox.send("collector", hub, new OtpErlangAtom("hello"));
        }
        while (true) {
            OtpErlangTuple message = (OtpErlangTuple) mailbox.receive();
            if (message.elementAt(0) instanceof OtpErlangPid pid) {
                mailbox.send(pid, message);
            } else {
                mailbox.send(((OtpErlangAtom) message.elementAt(0)).atomValue(), hub, message);
            }
        }
    }
}
