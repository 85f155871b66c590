//! Runs the ONNX model with rten.

use std::error::Error;
use std::sync::LazyLock;

use rten::{LoadError, Model, ModelOptions};
use rten_tensor::NdTensor;
use rten_tensor::prelude::*;

pub const DIGEST: &str = include_str!("../model/digest.txt");

/// An instance loads the graph in its first call, and keeps it.
static MODEL: LazyLock<Result<Model, LoadError>> = LazyLock::new(load);

fn load() -> Result<Model, LoadError> {
    // Only these operators are linked. If another model needs more, the error of its first call names one.
    let operators = rten::op_registry!(
        Add, Cast, Concat, Div, Erf, Gather, MatMul, Mul, Pow, ReduceMean, Reshape, Shape, Slice,
        Softmax, Sqrt, Sub, Transpose, Unsqueeze
    );
    // rten reads external weights in place. So they stay constant data, whose pages all instances share.
    ModelOptions::with_ops(operators)
        .external_data_static("weights.data", rten::include_external_data!("../model/weights.data"))
        .load_static_slice(include_bytes!("../model/graph.onnx"))
}

/// Returns the mean of the tokens' vectors, scaled to length 1.
pub fn embed(ids: Vec<i32>) -> Result<Vec<f32>, Box<dyn Error>> {
    let model = MODEL.as_ref()?;
    let shape = [1, ids.len()];
    let inputs = vec![
        (model.node_id("input_ids")?, NdTensor::from_data(shape, ids).into()),
        (model.node_id("attention_mask")?, NdTensor::full(shape, 1).into()),
        (model.node_id("token_type_ids")?, NdTensor::full(shape, 0).into()),
    ];
    let [output] = model.run_n(inputs, [model.node_id("last_hidden_state")?], None)?;
    let vectors: NdTensor<f32, 3> = output.try_into()?;

    let mut sums = vec![0.0; vectors.size(2)];
    for vector in vectors.into_data().chunks_exact(sums.len()) {
        for (sum, value) in sums.iter_mut().zip(vector) {
            *sum += value;
        }
    }
    let length = sums.iter().map(|sum| sum * sum).sum::<f32>().sqrt();
    Ok(sums.iter().map(|sum| sum / length).collect())
}
