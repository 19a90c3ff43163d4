#include "server/cli/lab/demo.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "base/random.h"
#include "config/node_config.h"
#include "server/cli/parts/http_client.h"
#include "server/cli/parts/service_environment.h"
#include "server/cluster/state/identity.h"
#include "server/daemon/daemon.h"
#include "storage/io/real_file_system.h"

namespace cairn::server {
namespace {

namespace fs = std::filesystem;
using std::chrono::steady_clock;

constexpr unsigned kPeerPorts = 1000, kAdminPorts = 2000;  // behind the client ports
constexpr auto kPatience = std::chrono::seconds(10);       // before it says what it waits for
constexpr auto kStopLimit = std::chrono::seconds(6);

volatile sig_atomic_t g_stop = 0;
void on_signal(int) { g_stop = 1; }

struct Failure {
  int code = kExitConfiguration;
  std::string text;
};

struct Child {
  unsigned number = 0;  // the node's in its cluster
  pid_t pid = 0;
  int status = 0;  // as of waitpid(), once it is dead
  bool dead = false;
};

unsigned port_of(const std::string& address) {
  return static_cast<unsigned>(std::strtoul(address.c_str() + address.rfind(':') + 1, nullptr, 10));
}

void set_yaml(YAML::Node root, const std::string& key, const std::string& value) {
  const size_t dot = key.find('.');
  if (dot == std::string::npos) {
    root[key] = value;
    return;
  }
  const std::string group = key.substr(0, dot);
  if (!root[group] || !root[group].IsMap()) root[group] = YAML::Node(YAML::NodeType::Map);
  set_yaml(root[group], key.substr(dot + 1), value);
}

// Whether a node could listen there.
bool is_free(unsigned port) {
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return true;  // the nodes will tell
  const int on = 1;
  ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const bool taken = (::bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 || ::listen(fd, 1) != 0) &&
                     errno == EADDRINUSE;
  ::close(fd);
  return !taken;
}

class Demo {
 public:
  explicit Demo(const DemoOptions& options) : options_(options), dir_(fs::absolute(options.dir)) {}
  ~Demo() {
    std::error_code ignored;
    if (!temporary_.empty()) fs::remove_all(temporary_, ignored);
  }
  Demo(const Demo&) = delete;
  Demo& operator=(const Demo&) = delete;

  std::optional<Failure> prepare();
  std::optional<Failure> start();
  // Until a signal, or the end of all nodes. A node that ends before all are ready ends the demo.
  int run();

 private:
  std::string log_of(unsigned i) const { return (file(i).parent_path() / "log").string(); }
  fs::path file(unsigned i) const { return dir_ / fmt::format("node{}", i) / "cairn.yaml"; }
  std::optional<Failure> resume();
  std::optional<Failure> write_files();
  std::optional<Failure> check_environment();
  std::optional<Failure> spawn(unsigned i);
  unsigned joined_as(unsigned i) const;  // 0: not yet
  void introduce(const Child& child, unsigned i) const;
  bool reap();  // tells of nodes that have ended; true: one is dead
  bool all_dead() const;
  bool all_ready();
  void tell_wait() const;
  void stop();

  const DemoOptions& options_;
  fs::path dir_;
  fs::path temporary_;  // removed at the end; empty: none
  unsigned nodes_ = 3, port_ = 6379;
  std::string sharding_ = "hash", token_;
  bool resumed_ = false;
  std::vector<std::string> data_;  // of each node
  std::vector<Child> children_;
  std::vector<bool> probed_;
};

std::optional<Failure> Demo::resume() {
  const auto first = config::load({file(1).string(), {}, {}});
  if (!first) return Failure{.text = first.error().message};
  nodes_ = 1;
  while (fs::exists(file(nodes_ + 1))) ++nodes_;
  port_ = port_of(first->client_listen);
  sharding_ = first->node.whole ? "whole" : "hash";
  const auto differs = [&](const char* what, const auto& asked, const auto& is) -> std::optional<Failure> {
    if (!asked || *asked == is) return std::nullopt;
    return Failure{.text = fmt::format("{} holds a demo made with --{} {}, not {}", dir_.string(), what, is, *asked)};
  };
  if (auto failure = differs("nodes", options_.nodes, nodes_)) return failure;
  if (auto failure = differs("port", options_.port, port_)) return failure;
  return differs("sharding", options_.sharding, sharding_);
}

std::optional<Failure> Demo::prepare() {
  resumed_ = !options_.ephemeral && fs::exists(file(1));
  if (resumed_) {
    if (auto failure = resume()) return failure;
  } else {
    nodes_ = options_.nodes.value_or(nodes_);
    port_ = options_.port.value_or(port_);
    sharding_ = options_.sharding.value_or(sharding_);
  }
  if (nodes_ < 1 || nodes_ > 100) return Failure{.text = "--nodes must be in [1, 100]"};
  if (port_ < 1 || port_ + kAdminPorts + nodes_ > 65535) {
    return Failure{.text = "--port must leave room for the peer and admin ports"};
  }
  if (sharding_ != "hash" && sharding_ != "whole") return Failure{.text = "--sharding must be hash or whole"};
  for (const unsigned first : {port_, port_ + kPeerPorts, port_ + kAdminPorts}) {
    for (unsigned port = first; port < first + nodes_; ++port) {
      if (is_free(port)) continue;
      const char* advice =
          resumed_ ? "end it, or start another demo with --dir and --port" : "end it, or choose --port";
      return Failure{kExitInUse, fmt::format("another process listens on 127.0.0.1:{}: {}", port, advice)};
    }
  }
  if (options_.ephemeral) {
    std::string pattern = (fs::temp_directory_path() / "cairn-demo-XXXXXX").string();
    if (::mkdtemp(pattern.data()) == nullptr) {
      return Failure{.text = "no temporary directory: " + std::string(std::strerror(errno))};
    }
    dir_ = temporary_ = pattern;
  }
  if (auto failure = write_files()) return failure;
  return check_environment();
}

std::optional<Failure> Demo::write_files() {
  for (unsigned i = 1; i <= nodes_; ++i) {
    if (resumed_ && options_.settings.empty()) break;
    const std::string path = file(i).string();
    std::error_code error;
    fs::create_directories(file(i).parent_path(), error);
    if (error) return Failure{.text = file(i).parent_path().string() + ": " + error.message()};
    YAML::Node root(YAML::NodeType::Map);
    if (resumed_) {
      try {
        root = YAML::LoadFile(path);
      } catch (const YAML::Exception& e) {
        return Failure{.text = path + ": " + e.what()};
      }
    } else {
      set_yaml(root, "data_dir", "data");
      set_yaml(root, "client.listen", fmt::format("127.0.0.1:{}", port_ + i - 1));
      set_yaml(root, "peer.listen", fmt::format("127.0.0.1:{}", port_ + kPeerPorts + i - 1));
      set_yaml(root, "admin.listen", fmt::format("127.0.0.1:{}", port_ + kAdminPorts + i - 1));
      set_yaml(root, "cluster.sharding", sharding_);
      set_yaml(root, "log.file", "log");
    }
    for (const auto& [key, value] : options_.settings) set_yaml(root, key, value);
    std::ofstream out(path);
    out << root << "\n";
    out.close();
    if (!out) return Failure{.text = path + ": cannot be written"};
    if (const auto checked = config::load({path, {}, {}}); !checked) {
      if (!resumed_) fs::remove(path, error);
      return Failure{.text = checked.error().message};
    }
  }
  return std::nullopt;
}

// The nodes inherit the environment: what it says holds for all of them.
std::optional<Failure> Demo::check_environment() {
  for (unsigned i = 1; i <= nodes_; ++i) {
    const auto loaded = config::load({file(i).string(), {}, process_environment()});
    if (!loaded) return Failure{.text = loaded.error().message};
    for (const char* own :
         {"data_dir", "client.listen", "peer.listen", "admin.listen", "peer.advertise", "client.cluster_listen"}) {
      const std::string& origin = loaded->origins.at(own);
      if (std::string_view(own) == "client.cluster_listen" && !config::is_address(loaded->client_cluster_listen))
        continue;
      if (nodes_ == 1 || !origin.starts_with("environment ")) continue;
      return Failure{.text = fmt::format("{} is set, and every node needs a `{}` of its own: unset it", origin, own)};
    }
    token_ = loaded->admin_token;
    data_.emplace_back(loaded->data_dir);
  }
  return std::nullopt;
}

std::optional<Failure> Demo::spawn(unsigned i) {
  static const std::string self = fs::read_symlink("/proc/self/exe").string();
  const pid_t parent = ::getpid();
  std::vector<std::string> args = {self, "start", "--config", file(i).string()};
  if (i == 1) {
    args.insert(args.end(), {"--bootstrap", "--initial-nodes", std::to_string(nodes_)});
  } else {
    args.insert(args.end(), {"--join", fmt::format("127.0.0.1:{}", port_ + kPeerPorts)});
  }
  const pid_t pid = ::fork();
  if (pid < 0) return Failure{kExitRunTime, "fork: " + std::string(std::strerror(errno))};
  if (pid == 0) {
    ::prctl(PR_SET_PDEATHSIG, SIGTERM);  // a killed parent takes its nodes along
    if (::getppid() != parent) ::_exit(1);
    ::setpgid(0, 0);  // a terminal's SIGINT goes to the parent, which ends all in order
    const int null = ::open("/dev/null", O_RDWR);
    ::dup2(null, 0);
    ::dup2(null, 1);
    std::vector<char*> argv;
    for (std::string& arg : args) argv.push_back(arg.data());
    argv.push_back(nullptr);
    ::execv(self.c_str(), argv.data());
    ::_exit(127);
  }
  children_.push_back({.number = i, .pid = pid});
  return std::nullopt;
}

unsigned Demo::joined_as(unsigned i) const {
  const auto disk = storage::make_real_file_system();
  SeededRandom unused(0);  // for a directory without an identity
  bool fresh = false;
  const auto identity = load_identity(*disk, data_[i - 1], unused, &fresh);
  return identity ? static_cast<unsigned>(identity->node.value) : 0;
}

void Demo::introduce(const Child& child, unsigned i) const {
  std::printf("node %u   redis://127.0.0.1:%u   admin http://127.0.0.1:%u   pid %d\n", child.number, port_ + i - 1,
              port_ + kAdminPorts + i - 1, child.pid);
}

// One after the other joins, so that the first one is node 1 of the cluster, the second one node 2, and so on.
std::optional<Failure> Demo::start() {
  for (unsigned i = 1; i <= nodes_ && g_stop == 0; ++i) {
    if (auto failure = spawn(i)) return failure;
    unsigned number = 0;
    while ((number = joined_as(i)) == 0 && g_stop == 0 && !reap()) ::poll(nullptr, 0, 2);
    if (number != 0) children_.back().number = number;
    introduce(children_.back(), i);
    if (number == 0) return std::nullopt;  // run() sees why
  }
  std::printf("data in %s%s\n", dir_.string().c_str(),
              resumed_             ? " (resumed)"
              : options_.ephemeral ? " (removed at the end)"
                                   : "");
  std::printf("try: redis-cli -p %u set hello world; redis-cli -p %u get hello\n", port_, port_ + nodes_ - 1);
  if (nodes_ > 2) std::printf("then: kill -9 %d and read it again; Ctrl-C ends all\n", children_[0].pid);
  std::fflush(stdout);
  return std::nullopt;
}

bool Demo::reap() {
  bool one_dead = false;
  for (Child& child : children_) {
    if (!child.dead && ::waitpid(child.pid, &child.status, WNOHANG) == child.pid) {
      child.dead = true;
      const bool killed = WIFSIGNALED(child.status);
      std::printf("node %u (pid %d) ended: %s %d\n", child.number, child.pid, killed ? "signal" : "exit code",
                  killed ? WTERMSIG(child.status) : WEXITSTATUS(child.status));
      std::fflush(stdout);
    }
    one_dead = one_dead || child.dead;
  }
  return one_dead;
}

bool Demo::all_dead() const {
  return std::all_of(children_.begin(), children_.end(), [](const Child& child) { return child.dead; });
}

bool Demo::all_ready() {
  probed_.resize(nodes_, false);
  bool all = true;
  for (unsigned i = 0; i < nodes_ && g_stop == 0; ++i) {
    if (!probed_[i]) {
      const std::string address = fmt::format("127.0.0.1:{}", port_ + kAdminPorts + i);
      probed_[i] = http_call({address, "POST", "/v1/probe", token_}).status == 200;
    }
    all = all && probed_[i];
  }
  return all;
}

void Demo::tell_wait() const {
  for (unsigned i = 0; i < nodes_; ++i) {
    if (probed_[i]) continue;
    std::printf("still waiting for node %u: see http://127.0.0.1:%u/readyz and %s\n", children_[i].number,
                port_ + kAdminPorts + i, log_of(i + 1).c_str());
  }
  std::fflush(stdout);
}

int Demo::run() {
  bool ready = false;
  const auto began = steady_clock::now();
  bool told = false;
  while (g_stop == 0) {
    const bool one_dead = reap();
    if (one_dead && !ready) {
      const auto dead = std::find_if(children_.begin(), children_.end(), [](const Child& child) { return child.dead; });
      const int code = WIFEXITED(dead->status) ? WEXITSTATUS(dead->status) : 0;
      std::fprintf(stderr, "cairnd demo: node %u ended before the cluster was ready; its log is %s\n", dead->number,
                   log_of(static_cast<unsigned>(dead - children_.begin()) + 1).c_str());
      stop();
      return code == 0 ? kExitRunTime : code;
    }
    if (all_dead()) return kExitClean;
    if (!ready && all_ready()) {
      ready = true;
      std::printf("READY\n");
      std::fflush(stdout);
    }
    if (!ready && !told && steady_clock::now() - began > kPatience) {
      told = true;
      tell_wait();
    }
    ::poll(nullptr, 0, ready ? 200 : 20);
  }
  stop();
  return kExitClean;
}

void Demo::stop() {
  const auto living = [&] { return std::any_of(children_.begin(), children_.end(), [](auto& c) { return !c.dead; }); };
  const auto wait = [&](int flags) {
    for (Child& child : children_) child.dead = child.dead || ::waitpid(child.pid, &child.status, flags) == child.pid;
  };
  const auto signal = [&](int number) {
    for (const Child& child : children_) {
      if (!child.dead) ::kill(child.pid, number);
    }
  };
  signal(SIGTERM);
  for (const auto end = steady_clock::now() + kStopLimit; living() && steady_clock::now() < end;
       ::poll(nullptr, 0, 10)) {
    wait(WNOHANG);
  }
  signal(SIGKILL);
  wait(0);
}

}  // namespace

int run_demo(const DemoOptions& options) {
  Demo demo(options);
  const auto refused = [](const Failure& failure) {
    std::fprintf(stderr, "cairnd demo: %s\n", failure.text.c_str());
    return failure.code;
  };
  if (const auto failure = demo.prepare()) return refused(*failure);
  struct sigaction action {};
  action.sa_handler = on_signal;
  sigaction(SIGINT, &action, nullptr);
  sigaction(SIGTERM, &action, nullptr);
  if (const auto failure = demo.start()) return refused(*failure);
  return demo.run();
}

}  // namespace cairn::server
