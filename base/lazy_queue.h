// A deque that takes no memory before its first use, and then only small blocks. An empty std::deque takes 600 bytes,
// and a replica has twenty queues.
#pragma once

#include <algorithm>
#include <boost/container/deque.hpp>
#include <cstddef>

namespace cairn {

template <class T, size_t kItemsABlock = 4>
using LazyQueue =
    boost::container::deque<T, void, boost::container::deque_options_t<boost::container::block_size<kItemsABlock>>>;

template <class T, class Predicate>
void erase_if(LazyQueue<T>& queue, Predicate predicate) {
  queue.erase(std::remove_if(queue.begin(), queue.end(), predicate), queue.end());
}

}  // namespace cairn
